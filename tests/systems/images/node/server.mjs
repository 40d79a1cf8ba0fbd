// A key-value server over HTTP, which syncs each write to /data: GET /KEY and PUT /KEY.
import fs from "node:fs";
import http from "node:http";

function put(file, value) {
  fs.writeFileSync("/data/.new", value, { flush: true });
  fs.renameSync("/data/.new", file);
  const directory = fs.openSync("/data", "r");
  fs.fsyncSync(directory);
  fs.closeSync(directory);
}

function handle(request, response, body) {
  const file = `/data/${Buffer.from(request.url).toString("hex")}`;
  if (request.url === "/") return response.end("ok");
  if (request.method === "PUT") put(file, body);
  else if (fs.existsSync(file)) return response.end(fs.readFileSync(file));
  else response.statusCode = 404;
  response.end();
}

http
  .createServer((request, response) => {
    const chunks = [];
    request.on("data", (chunk) => chunks.push(chunk));
    request.on("end", () => handle(request, response, Buffer.concat(chunks)));
  })
  .listen(3000);
