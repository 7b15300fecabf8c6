topology: standalone
