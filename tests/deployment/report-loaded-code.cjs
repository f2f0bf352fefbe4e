"use strict";
// Preloaded into a process. At its end, it writes what the main thread has loaded to the file in LOADED_CODE_FILE.
const { statSync, writeFileSync } = require("node:fs");
const { basename } = require("node:path");
const vm = require("node:vm");

const compiled = [];
vm.Script = class extends vm.Script {
  constructor(source, options) {
    super(source, options);
    if (this.cachedDataRejected === false) compiled.push(basename(options.filename));
  }
};

if (require("node:worker_threads").isMainThread)
  process.on("exit", () => {
    const files = Object.keys(require.cache).filter((file) => file !== __filename && file.endsWith(".js"));
    const report = {
      parts: files.map((file) => basename(file)).filter((name) => name.endsWith(".part.js")),
      compiled,
      kib: files.reduce((sum, file) => sum + statSync(file).size, 0) / 1024,
      modules: process.moduleLoadList.map((entry) => entry.replace("NativeModule ", "")),
    };
    writeFileSync(process.env.LOADED_CODE_FILE, JSON.stringify(report));
  });
