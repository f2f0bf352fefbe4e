// Writes the types of the client library as other projects install it: one file, with the types that it uses
// of the other packages here.
//   node infra/scripts/client-types.mjs
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { generateDtsBundle } from "dts-bundle-generator";

const path = (relative) => fileURLToPath(new URL(`../../libs/client/${relative}`, import.meta.url));

const [types] = generateDtsBundle([{ filePath: path("src/index.ts"), output: { noBanner: true } }], {
  preferredConfigPath: path("tsconfig.package.json"),
});
writeFileSync(path("dist/package/index.d.ts"), types);
