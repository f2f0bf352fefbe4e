"use strict";
// Commands look for a development cluster in the working directory. Their specs must not find the one that
// `npm start` has made in the checkout.
const { mkdtempDisposableSync } = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");

const checkout = process.cwd();
const directory = mkdtempDisposableSync(join(tmpdir(), "quorate-cwd-"));
process.chdir(directory.path);

afterAll(() => {
  process.chdir(checkout);
  directory.remove();
});
