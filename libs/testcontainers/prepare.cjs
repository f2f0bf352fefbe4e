// Builds the package before npm packs it from a checkout. A packed package has no sources, and is built
// already.
const { execFileSync } = require("node:child_process");
const { existsSync } = require("node:fs");
const { join } = require("node:path");

// npm also runs this file when it links the workspace. Only then it says whether this is a development
// dependency.
if (existsSync(join(__dirname, "src")) && process.env.npm_package_dev === undefined) {
  const script = join(__dirname, "../../infra/scripts/ensure-build.mjs");
  execFileSync(process.execPath, [script, "testcontainers"], { stdio: ["ignore", 2, 2] });
}
