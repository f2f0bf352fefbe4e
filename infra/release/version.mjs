import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../scripts/projects.mjs";

export const { version: VERSION } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
