import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.auth.Permission;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.LeaseOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchEvent;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;

/** Tests of the Java library jetcd. */
public class ClientTest {
    static final String MEMBER = "http://127.0.0.1:2379";

    static ByteSequence bytes(String text) {
        return ByteSequence.from(text, UTF_8);
    }

    static <T> T await(CompletableFuture<T> future) throws Exception {
        return future.get(30, TimeUnit.SECONDS);
    }

    static void check(boolean condition, String what) {
        if (!condition) throw new AssertionError(what);
    }

    static void passed(String name) {
        System.out.println("ok " + name);
    }

    public static void main(String[] args) throws Exception {
        try (Client client = Client.builder().endpoints(MEMBER).build()) {
            keys(client);
            transaction(client);
            watch(client);
            lease(client);
            lock(client);
            election(client);
            maintenance(client);
            users(client);
        }
        System.exit(0);
    }

    static void keys(Client client) throws Exception {
        var kv = client.getKVClient();
        await(kv.put(bytes("a"), bytes("1")));
        await(kv.put(bytes("ab"), bytes("2")));
        var all = await(kv.get(bytes("a"), GetOption.builder().isPrefix(true).build()));
        check(all.getCount() == 2, "two keys");
        check(await(kv.delete(bytes("ab"))).getDeleted() == 1, "one deleted");
        passed("keys");
    }

    static void transaction(Client client) throws Exception {
        var answer = await(client.getKVClient().txn()
            .If(new Cmp(bytes("a"), Cmp.Op.EQUAL, CmpTarget.value(bytes("1"))))
            .Then(Op.put(bytes("a"), bytes("one"), PutOption.DEFAULT))
            .Else(Op.get(bytes("a"), GetOption.DEFAULT))
            .commit());
        check(answer.isSucceeded(), "the compare holds");
        passed("transaction");
    }

    static void watch(Client client) throws Exception {
        List<WatchEvent> seen = new ArrayList<>();
        CountDownLatch two = new CountDownLatch(2);
        var option = WatchOption.builder().isPrefix(true).withPrevKV(true).build();
        Watch.Watcher watcher = client.getWatchClient().watch(bytes("watched/"), option, response -> {
            for (WatchEvent event : response.getEvents()) {
                seen.add(event);
                two.countDown();
            }
        });
        await(client.getKVClient().put(bytes("watched/k"), bytes("v")));
        await(client.getKVClient().delete(bytes("watched/k")));
        check(two.await(30, TimeUnit.SECONDS), "two events");
        check(seen.get(1).getPrevKV().getValue().equals(bytes("v")), "the previous version");
        watcher.close();
        passed("watch");
    }

    static void lease(Client client) throws Exception {
        var leases = client.getLeaseClient();
        long id = await(leases.grant(60)).getID();
        await(client.getKVClient().put(bytes("leased"), bytes("v"), PutOption.builder().withLeaseId(id).build()));
        check(await(leases.keepAliveOnce(id)).getTTL() == 60, "the lease is renewed");
        var left = await(leases.timeToLive(id, LeaseOption.builder().withAttachedKeys().build()));
        check(left.getKeys().size() == 1, "one key is attached");
        await(leases.revoke(id));
        check(await(client.getKVClient().get(bytes("leased"))).getCount() == 0, "the key is deleted with its lease");
        passed("lease");
    }

    static void lock(Client client) throws Exception {
        long first = await(client.getLeaseClient().grant(60)).getID();
        long second = await(client.getLeaseClient().grant(60)).getID();
        ByteSequence held = await(client.getLockClient().lock(bytes("turn"), first)).getKey();
        var waiting = client.getLockClient().lock(bytes("turn"), second);
        Thread.sleep(300);
        check(!waiting.isDone(), "the second waits");
        await(client.getLockClient().unlock(held));
        await(client.getLockClient().unlock(await(waiting).getKey()));
        passed("lock");
    }

    static void election(Client client) throws Exception {
        var elections = client.getElectionClient();
        long lease = await(client.getLeaseClient().grant(60)).getID();
        var won = await(elections.campaign(bytes("leader"), lease, bytes("me")));
        check(await(elections.leader(bytes("leader"))).getKv().getValue().equals(bytes("me")), "the candidate leads");
        await(elections.proclaim(won.getLeader(), bytes("me again")));
        await(elections.resign(won.getLeader()));
        passed("election");
    }

    static void maintenance(Client client) throws Exception {
        check(await(client.getMaintenanceClient().listAlarms()).getAlarms().isEmpty(), "no alarm");
        check(await(client.getClusterClient().listMember()).getMembers().size() == 1, "one member");
        passed("maintenance and cluster");
    }

    static void users(Client client) throws Exception {
        var auth = client.getAuthClient();
        await(auth.userAdd(bytes("root"), bytes("secret")));
        await(auth.userGrantRole(bytes("root"), bytes("root")));
        await(auth.userAdd(bytes("alice"), bytes("secret")));
        await(auth.roleAdd(bytes("writer")));
        await(auth.roleGrantPermission(bytes("writer"), bytes("a"), bytes("b"), Permission.Type.READWRITE));
        await(auth.userGrantRole(bytes("alice"), bytes("writer")));
        await(auth.authEnable());
        try (Client alice = Client.builder().endpoints(MEMBER).user(bytes("alice")).password(bytes("secret")).build()) {
            await(alice.getKVClient().put(bytes("a2"), bytes("v")));
            try {
                await(alice.getKVClient().put(bytes("c"), bytes("v")));
                throw new AssertionError("alice may not write c");
            } catch (ExecutionException refused) {
                check(refused.getMessage().contains("permission denied"), refused.getMessage());
            }
        }
        passed("users and roles");
    }
}
