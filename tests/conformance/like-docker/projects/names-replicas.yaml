# A service's name has the addresses of all replicas.
services:
  api:
    command: [tick api; idle]
    deploy: {replicas: 3}
  web:
    command:
      - until reached api 3; do sleep 1; done;
        for it in api names-replicas-api-1 names-replicas-api-3 names-replicas-api-4;
        do show $$it records $$it; done; say done; idle
x-steps:
  - "await web: done"
