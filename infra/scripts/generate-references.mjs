// Writes the `references` of all tsconfig files from the dependencies in package.json. The compiler can't read them from there.
import { readFileSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { projects, root } from "./projects.mjs";

const all = projects();
writeReferences("infra/tsconfig.build.json", all);
for (const { folder, uses, testsUse } of all) {
  const used = all.filter(({ name }) => uses.includes(name) || testsUse.includes(name));
  writeReferences(`${folder}/tsconfig.json`, used);
}

function writeReferences(file, used) {
  const text = readFileSync(join(root, file), "utf8");
  const lines = used.map(({ folder }) => `    {\n      "path": "${relative(dirname(file), folder)}"\n    }`);
  const list = lines.length === 0 ? "[]" : `[\n${lines.join(",\n")}\n  ]`;
  const written = text.replace(/"references": \[[^\]]*\]/, `"references": ${list}`);
  if (written !== text) writeFileSync(join(root, file), written);
}
