sub { [200, ["Content-Length" => 5], ["hello"]] };
