services:
  db:
    image: docker-archive:../busybox.tar
    command: /app/db.sh
    volumes: ["./db.sh:/app/db.sh:ro", /data]
    expose: ["7000"]
    stop_grace_period: 1s
  web:
    image: docker-archive:../busybox.tar
    command: [-ec, "nc db 7000 </dev/null; exec nc -ll -p 8000 -e echo ok"]
    expose: ["8000"]
    depends_on: [db]
