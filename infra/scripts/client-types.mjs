// Writes the types of the client library as other projects install it. `library.d.ts` declares them all, with those that the library uses
// of the other packages here. The file of each entry point passes on its names.
//   node infra/scripts/client-types.mjs
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { generateDtsBundle } from "dts-bundle-generator";
import ts from "typescript";

const path = (relative) => fileURLToPath(new URL(`../../libs/client/${relative}`, import.meta.url));

const [types] = generateDtsBundle([{ filePath: path("src/library.ts"), output: { noBanner: true } }], {
  preferredConfigPath: path("tsconfig.package.json"),
});
writeFileSync(path("dist/package/library.d.ts"), types);

const [main, internal] = ["src/index.ts", "src/internal.ts"].map(exportsOf);
writeEntry("internal", internal);
// The bundle also exports each type that a signature names. Programs may have imported those, so the main entry keeps them.
const others = [...exportsOf("dist/package/library.d.ts")].filter(([name]) => !internal.has(name));
// This file comes last, because its time tells `ensure-build.mjs` that the types are complete.
writeEntry("index", new Map([...others, ...main]));

/** Returns each name that a file exports, with its text for a list of exports. That text keeps a comment such as `@deprecated`. */
function exportsOf(file) {
  const text = readFileSync(path(file), "utf8");
  const { statements } = ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true);
  const exported = statements.flatMap((node) => {
    if (ts.isExportDeclaration(node)) return node.exportClause.elements;
    if (!node.modifiers?.some(({ kind }) => kind === ts.SyntaxKind.ExportKeyword)) return [];
    return node.declarationList?.declarations ?? [node];
  });
  return new Map(
    exported.map((node) => {
      const comments = ts.isExportSpecifier(node) ? ts.getJSDocCommentsAndTags(node) : [];
      return [node.name.text, [...comments.map((comment) => comment.getText()), node.name.text].join("\n  ")];
    }),
  );
}

function writeEntry(name, exported) {
  const list = [...exported.values()].map((text) => `  ${text},\n`).join("");
  writeFileSync(path(`dist/package/${name}.d.ts`), `export {\n${list}} from "./library.js";\n`);
}
