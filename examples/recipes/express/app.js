const app = require("express")();
app.get("/", (_request, response) => response.send("hello"));
app.listen(8000);
