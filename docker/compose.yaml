# Quorate on one machine (docs/operators/containers.md). Create the secrets first: python3 docker/make_secrets.py
# You provide the HTTPS proxy. The coordinator listens only on the host's loopback interface.
name: quorate

x-hardened: &hardened
  user: "10001:10001"
  read_only: true
  tmpfs: ["/tmp:mode=1777,size=64m"]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped

x-coordinator: &coordinator
  <<: *hardened
  image: quorate:0.9.0
  environment: &environment
    DJANGO_SETTINGS_MODULE: config.settings.production
    # The proxy's host name. 127.0.0.1 is for the health check and for nodes in the coordinator's network.
    ALLOWED_HOSTS: "127.0.0.1,${QUORATE_HOST:?set QUORATE_HOST=quorate.example.com in docker/.env}"
    SECRET_KEY_FILE: /run/secrets/secret_key
    RESPONSE_SIGNING_KEY_FILE: /run/secrets/response_signing_key
    DATABASE_URL_FILE: /run/secrets/database_url
    REDIS_URL_FILE: /run/secrets/redis_url
    METRICS_TOKEN_FILE: /run/secrets/metrics_token
    SEPARATE_QUEUES: "${QUORATE_SEPARATE_QUEUES:-}"
  secrets: [secret_key, response_signing_key, database_url, redis_url, metrics_token]
  networks: [inside]
  depends_on:
    migrate: {condition: service_completed_successfully}
    postgres: {condition: service_healthy}
    redis: {condition: service_healthy}
  healthcheck: {disable: true}

services:
  postgres:
    image: ${POSTGRES_IMAGE:-postgres:15.14-bookworm}
    user: "999:999"
    read_only: true
    tmpfs: ["/tmp:mode=1777,size=64m", "/var/run/postgresql:uid=999,gid=999,mode=775"]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/postgres_password
      POSTGRES_INITDB_ARGS: --auth-host=scram-sha-256 --data-checksums
    secrets: [postgres_password, coordinator_password, service_signer_password]
    volumes:
      - postgres:/var/lib/postgresql/data
      - ./postgres-init.sh:/docker-entrypoint-initdb.d/quorate.sh:ro
    networks: [inside]
    healthcheck:
      # Check over TCP, because the server listens only on its socket while the first start creates the databases.
      test: ["CMD", "pg_isready", "--host", "127.0.0.1", "--username", "postgres"]
      interval: 5s
      timeout: 5s
      retries: 12
      start_period: 30s

  redis:
    image: ${REDIS_IMAGE:-redis:7.0.15-bookworm}
    # Redis needs no disk, but keep it running during a restore: it knows which keys were revoked after the backup.
    command: ["redis-server", "/run/secrets/redis_conf"]
    user: "999:999"
    read_only: true
    tmpfs: ["/data:uid=999,gid=999,mode=700,size=64m"]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped
    secrets: [redis_conf]
    networks: [inside]
    healthcheck:
      test: ["CMD-SHELL", "redis-cli ping | grep --quiet --extended-regexp 'PONG|NOAUTH'"]
      interval: 5s
      timeout: 5s
      retries: 12

  migrate:
    <<: *coordinator
    build:
      context: ..
      dockerfile: docker/Dockerfile
      args:
        PYTHON_IMAGE: ${PYTHON_IMAGE:-python:3.14.8-slim-trixie}
    command: ["quorate", "manage", "migrate", "--no-input"]
    restart: "no"
    depends_on:
      postgres: {condition: service_healthy}
      redis: {condition: service_healthy}

  site:
    <<: *coordinator
    command: ["quorate", "web", "--host", "0.0.0.0", "--port", "8000"]
    environment:
      <<: *environment
      # The host's proxy reaches the published port from the network's gateway. Unless that address is trusted, all
      # users share it, and with it one login lockout and one rate limit.
      FORWARDED_ALLOW_IPS: ${QUORATE_GATEWAY:-172.29.87.1}
    networks: [inside, outside]
    ports: ["127.0.0.1:8000:8000"]
    stop_grace_period: 35s
    healthcheck:
      test: ["CMD", "python", "-c", "import urllib.request as r; r.urlopen('http://127.0.0.1:8000/readyz', timeout=4)"]
      interval: 10s
      timeout: 5s
      retries: 3
      start_period: 30s

  worker: &worker
    <<: *coordinator
    command: ["quorate", "worker"]
    # The worker connects to webhook endpoints, the SMTP server and RPC providers. It publishes no port.
    networks: [inside, outside]
    stop_grace_period: 35s

  # Each of these needs its name in both QUORATE_SEPARATE_QUEUES and COMPOSE_PROFILES.
  worker-requests:
    {<<: *worker, profiles: [requests], command: ["quorate", "worker", "--queues", "requests"], networks: [inside]}
  worker-chains: {<<: *worker, profiles: [chains], command: ["quorate", "worker", "--queues", "chains"]}
  worker-deliveries: {<<: *worker, profiles: [deliveries], command: ["quorate", "worker", "--queues", "deliveries"]}

  sweeper:
    <<: *coordinator
    command: ["quorate", "beat"]

  # This makes one backup of the database a day. Copy the volume to another machine.
  backup:
    <<: *coordinator
    command: ["sh", "-c", "while :; do quorate manage backup make --daily /var/backups/quorate; sleep 3600; done"]
    init: true
    volumes: ["backups:/var/backups/quorate"]

  # A node uses plain HTTP only on loopback, so this container forwards the service signer's 127.0.0.1 to `site`. The
  # signer cannot share the network of `site`, because Docker removes that network whenever `site` restarts.
  signer-network:
    <<: *hardened
    image: quorate:0.9.0
    profiles: [service-signer]
    command: ["python", "-m", "quorate.port_forwarder", "8000", "site", "8000"]
    # Without an init process, the command would ignore the signal to stop.
    init: true
    networks: [inside, outside]
    healthcheck:
      test: ["CMD", "python", "-c", "import socket; socket.create_connection(('127.0.0.1', 8000), 4)"]
      interval: 5s

  # The service signer is an ordinary node. Set it up once (docs/operators/containers.md), then start it with this profile.
  service-signer:
    <<: *hardened
    image: quorate:0.9.0
    profiles: [service-signer]
    command: ["quorate", "service-signer"]
    environment: &service_signer_environment
      SERVICE_SIGNER_DATABASE_URL_FILE: /run/secrets/service_signer_database_url
      SERVICE_SIGNER_STATE: /var/lib/quorate
      SERVICE_SIGNER_KEY_FILE: /run/secrets/service_signer_key
    secrets: [service_signer_database_url, service_signer_key]
    volumes: ["service_signer:/var/lib/quorate"]
    network_mode: service:signer-network
    depends_on:
      signer-network: {condition: service_healthy}
      site: {condition: service_healthy}
    healthcheck: {disable: true}

  # This backs up the service signer, whose store shares a disk with the coordinator. Keep the password elsewhere,
  # mirror the volume to another machine, and name that machine in QUORATE_NODE_BACKUP_PLACE.
  service-signer-backup:
    <<: *hardened
    image: quorate:0.9.0
    profiles: [service-signer]
    command:
      - sh
      - -c
      - >-
        while quorate service-signer backup keep /var/backups/quorate
        --backup-password-file /run/secrets/service_signer_backup_password; do sleep 600; done; exit 1
    init: true
    environment:
      <<: *service_signer_environment
      QUORATE_NODE_BACKUP_PLACE: "${QUORATE_NODE_BACKUP_PLACE:-}"
    secrets: [service_signer_database_url, service_signer_key, service_signer_backup_password]
    volumes: ["service_signer:/var/lib/quorate", "service_signer_backups:/var/backups/quorate"]
    networks: [inside]
    depends_on:
      postgres: {condition: service_healthy}
    healthcheck: {disable: true}

  # DEMO: an organisation and three nodes that approve everything. Never use them with real keys.
  demo-setup:
    <<: *coordinator
    profiles: [demo]
    command: ["python", "-m", "quickstart.container", "setup", "/demo"]
    restart: "no"
    volumes: ["demo:/demo"]

  demo-alice: &demo_node
    <<: *hardened
    image: quorate:0.9.0
    profiles: [demo]
    command: ["python", "-m", "quickstart.container", "node", "/demo", "alice"]
    volumes: ["demo:/demo"]
    network_mode: service:site
    depends_on:
      demo-setup: {condition: service_completed_successfully}
      site: {condition: service_healthy}
    healthcheck: {disable: true}

  demo-bob:
    <<: *demo_node
    command: ["python", "-m", "quickstart.container", "node", "/demo", "bob"]

  demo-carol:
    <<: *demo_node
    command: ["python", "-m", "quickstart.container", "node", "/demo", "carol"]

networks:
  inside: {internal: true}
  outside:
    ipam:
      config:
        - subnet: ${QUORATE_SUBNET:-172.29.87.0/24}
          gateway: ${QUORATE_GATEWAY:-172.29.87.1}

volumes:
  postgres: {}
  backups: {}
  service_signer: {}
  service_signer_backups: {}
  demo: {}

secrets:
  secret_key: {file: ./secrets/secret_key}
  response_signing_key: {file: ./secrets/response_signing_key}
  metrics_token: {file: ./secrets/metrics_token}
  database_url: {file: ./secrets/database_url}
  redis_url: {file: ./secrets/redis_url}
  redis_conf: {file: ./secrets/redis_conf}
  postgres_password: {file: ./secrets/postgres_password}
  coordinator_password: {file: ./secrets/coordinator_password}
  service_signer_password: {file: ./secrets/service_signer_password}
  service_signer_database_url: {file: ./secrets/service_signer_database_url}
  service_signer_key: {file: ./secrets/service_signer_key}
  service_signer_backup_password: {file: ./secrets/service_signer_backup_password}
