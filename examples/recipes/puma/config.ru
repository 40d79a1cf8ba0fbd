run ->(_env) { [200, { "content-length" => "5" }, ["hello"]] }
