"use strict";
// Writes the bytecode of a part beside it:   node write-bytecode.cjs FILE WORD...
// The part is run first, with these words as its command line. The bytecode then has only the functions that a command needs for its
// start, and loads several times faster than that of all functions. Only the same version of Node can use it.
const { readFileSync, writeFileSync } = require("node:fs");
const { bytecodeFileOf, checksumOf, runScript, scriptOf } = require("./load-part.cjs");

const [file] = process.argv.splice(2, 1);
const source = readFileSync(file);
const script = scriptOf(file, source);
process.on("exit", () => {
  const bytecode = script.createCachedData();
  writeFileSync(bytecodeFileOf(file), Buffer.concat([checksumOf(source, bytecode), bytecode]));
});
const modules = Object.values(runScript(script, file).modules);
void (async () => {
  for (const { saveCommandList, runCommandLine } of modules) {
    await saveCommandList?.();
    runCommandLine?.();
  }
})();
