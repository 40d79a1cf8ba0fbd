http:
  routers:
    all: { rule: "PathPrefix(`/`)", service: origin }
  services:
    origin:
      loadBalancer:
        servers: [{ url: "http://origin:8000" }]
