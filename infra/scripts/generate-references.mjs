// Writes the `references` of all tsconfig files from the dependencies in package.json. The compiler can't
// read them from there.
import { readFileSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { projects, root } from "./projects.mjs";

const all = projects();
const products = all.filter(({ layer }) => layer !== "tests");
const libsTests = { directory: "libs" };
const servicesTests = { directory: "services" };
writeReferences("infra/tsconfig.build.json", all);
writeReferences(
  "libs/tsconfig.json",
  products.filter(({ directory }) => directory.startsWith("libs/")),
);
writeReferences("services/tsconfig.json", [libsTests, ...products]);
writeReferences("tests/tsconfig.json", [libsTests, servicesTests, ...products]);
for (const { directory, uses, testsUse, isBundled } of products) {
  const names = isBundled ? [...uses, ...testsUse] : uses;
  writeReferences(
    `${directory}/tsconfig.json`,
    all.filter(({ name }) => names.includes(name)),
  );
}

function writeReferences(file, used) {
  const text = readFileSync(join(root, file), "utf8");
  const lines = used.map(
    ({ directory }) => `    {\n      "path": "${relative(dirname(file), directory)}"\n    }`,
  );
  const list = lines.length === 0 ? "[]" : `[\n${lines.join(",\n")}\n  ]`;
  const written = text.replace(/"references": \[[^\]]*\]/, `"references": ${list}`);
  if (written !== text) writeFileSync(join(root, file), written);
}
