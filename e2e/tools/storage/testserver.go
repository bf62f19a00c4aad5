// Package testserver replaces k8s.io/apiserver/pkg/storage/etcd3/testserver when Kubernetes' storage tests are built. It
// starts the program that TAFFRAIL_PROGRAM names instead of an embedded etcd.
package testserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

const startTimeout = time.Minute

// NewTestConfig returns the configuration of a new member. Tests change addresses, TLS and intervals.
func NewTestConfig(t testing.TB) *embed.Config {
	config := embed.NewConfig()
	config.Dir = filepath.Join(t.TempDir(), "data")
	config.ListenClientUrls = []url.URL{freeAddress(t)}
	config.AdvertiseClientUrls = []url.URL{config.ListenClientUrls[0]}
	config.ListenPeerUrls = []url.URL{freeAddress(t)}
	config.AdvertisePeerUrls = []url.URL{config.ListenPeerUrls[0]}
	config.InitialCluster = config.InitialClusterFromName(config.Name)
	return config
}

// freeAddress reserves a port until the end of the test. The socket is bound but does not listen, so Linux lets the member
// bind the port too, and assigns it to nobody else.
func freeAddress(t testing.TB) url.URL {
	check := func(err error) {
		if err != nil {
			t.Fatalf("cannot reserve a port: %v", err)
		}
	}
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	check(err)
	t.Cleanup(func() { syscall.Close(socket) })
	check(syscall.Bind(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	check(syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))
	bound, err := syscall.Getsockname(socket)
	check(err)
	return url.URL{Scheme: "http", Host: fmt.Sprintf("127.0.0.1:%d", bound.(*syscall.SockaddrInet4).Port)}
}

// RunEtcd starts a member until the end of the test, and connects a client to it.
func RunEtcd(t testing.TB, config *embed.Config) *kubernetes.Client {
	t.Helper()
	if config == nil {
		config = NewTestConfig(t)
	}
	start(t, config)
	tls, err := config.ClientTLSInfo.ClientConfig()
	if err != nil {
		t.Fatal(err)
	}
	client, err := kubernetes.New(clientv3.Config{
		Endpoints: []string{config.AdvertiseClientUrls[0].String()},
		TLS:       tls,
		Logger:    zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	// Some tests have shorter timeouts than a member needs to elect itself.
	timed, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	if _, err := client.KV.Get(timed, "ready"); err != nil {
		t.Fatalf("the member does not answer: %v", err)
	}
	recorder := storagetesting.NewKubernetesRecorder(client.Kubernetes)
	client.KV = storagetesting.NewKVRecorder(client.KV, recorder)
	client.Kubernetes = recorder
	return client
}

func start(t testing.TB, config *embed.Config) {
	log, err := os.Create(config.Dir + ".log")
	if err != nil {
		t.Fatal(err)
	}
	member := exec.Command(os.Getenv("TAFFRAIL_PROGRAM"), flags(config)...)
	member.Stderr = log
	if err := member.Start(); err != nil {
		t.Fatalf("TAFFRAIL_PROGRAM must name a program that takes etcd's flags: %v", err)
	}
	ended := make(chan error, 1)
	go func() { ended <- member.Wait() }()
	t.Cleanup(func() {
		member.Process.Kill()
		<-ended
		log.Close()
		if t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("the member's log:\n%s", text[max(0, len(text)-16384):])
		}
	})
	if err := untilListening(config.ListenClientUrls[0].Host, ended); err != nil {
		t.Fatal(err)
	}
}

func untilListening(address string, ended chan error) error {
	for deadline := time.Now().Add(startTimeout); time.Now().Before(deadline); {
		select {
		case err := <-ended:
			ended <- err
			return errors.New("the member ended instead of serving")
		case <-time.After(20 * time.Millisecond):
		}
		if connection, err := net.Dial("tcp", address); err == nil {
			return connection.Close()
		}
	}
	return errors.New("the member does not serve")
}

func flags(config *embed.Config) []string {
	given := []string{
		"--unsafe-no-fsync",
		"--data-dir=" + config.Dir,
		"--listen-client-urls=" + config.ListenClientUrls[0].String(),
		"--advertise-client-urls=" + config.AdvertiseClientUrls[0].String(),
		"--listen-peer-urls=" + config.ListenPeerUrls[0].String(),
		"--initial-advertise-peer-urls=" + config.AdvertisePeerUrls[0].String(),
		"--initial-cluster=" + config.InitialCluster,
		"--watch-progress-notify-interval=" + config.WatchProgressNotifyInterval.String(),
	}
	if tls := config.ClientTLSInfo; tls.CertFile != "" {
		given = append(given, "--cert-file="+tls.CertFile, "--key-file="+tls.KeyFile)
		if tls.TrustedCAFile != "" {
			given = append(given, "--trusted-ca-file="+tls.TrustedCAFile)
		}
	}
	return given
}
