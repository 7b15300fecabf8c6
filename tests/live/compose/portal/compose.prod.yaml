services:
  redis:
    command: --requirepass ${SECRET} --maxmemory 200mb
