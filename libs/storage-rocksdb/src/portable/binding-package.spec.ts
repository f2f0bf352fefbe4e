import { readFileSync } from "node:fs";
import { join } from "node:path";
import { BINDING } from "./binding-package";

it("fetches the binding that the lock file names", () => {
  const lock = readFileSync(join(__dirname, "../../../../package-lock.json"), "utf8");
  const { name, ...wanted } = BINDING;
  expect(JSON.parse(lock)).toMatchObject({ packages: { [`node_modules/${name}`]: wanted } });
});
