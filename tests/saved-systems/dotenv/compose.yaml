services:
  web:
    image: docker-archive:../busybox.tar
    command: /app/server.sh
    volumes: ["./server.sh:/app/server.sh:ro"]
    expose: ["8000"]
    environment:
      API_TOKEN: ${API_TOKEN}
