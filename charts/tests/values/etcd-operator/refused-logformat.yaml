logFormat: xml
