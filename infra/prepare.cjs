// npm runs this file after it has installed a checkout, and before it packs one. A packed package is built
// already.
const { execFileSync } = require("node:child_process");
const { existsSync } = require("node:fs");
const { join } = require("node:path");

const script = join(__dirname, "scripts/ensure-build.mjs");
if (existsSync(script)) execFileSync(process.execPath, [script], { stdio: ["ignore", 2, 2] });
