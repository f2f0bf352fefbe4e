// Makes the programs and the client library from their sources, without a check of types.
import "./generate-protos.mjs";
import { bundleAll } from "./bundle-programs.mjs";

await bundleAll();
