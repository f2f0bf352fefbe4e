// Preloaded after `mutants/load-source`. The search tells states apart by all fields of the core, so private
// fields get public names.
import { registerHooks } from "node:module";

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context);
    if (!/\/libs\/(?:raft|base)\/.*\.ts$/.test(url) || typeof loaded.source !== "string") return loaded;
    return { ...loaded, source: loaded.source.replace(/(?<=[.\s*])#(?=[a-z])/g, "_") };
  },
});
