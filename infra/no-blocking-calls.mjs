const MODULES = /^(?:node:)?(?:fs|child_process)$/;
/** Functions of this repository that block, by the package that exports them. */
const OWN = {
  "@quorate/files": ["readSmallFile", "replaceFile"],
  "@quorate/storage": ["readJsonFile", "tryReadJsonFile", "writeJsonFile"],
};

/**
 * A rule for the linter: services don't wait for files or programs on their main thread. A disk that hangs
 * would stop heartbeats, votes and health checks. Code that runs only at the start, at the end, or in a
 * worker thread turns the rule off, and says why.
 */
export const noBlockingCalls = {
  meta: {
    type: "problem",
    schema: [],
    messages: {
      blocks:
        "{{name}} blocks the thread while the disk hangs: use node:fs/promises. If this runs only at the start, at the end or in a worker " +
        "thread, turn the rule off here with that reason.",
    },
  },
  create(context) {
    return {
      ImportDeclaration(declaration) {
        const from = declaration.source.value;
        const blocks = (name = "") =>
          MODULES.test(from) ? name.endsWith("Sync") : OWN[from]?.includes(name);
        for (const { defs, references } of context.sourceCode.getDeclaredVariables(declaration))
          for (const { identifier: node } of references) {
            // Without `imported`, the whole module was imported.
            const name = defs[0].node.imported?.name ?? node.parent.property?.name;
            if (blocks(name)) context.report({ node, messageId: "blocks", data: { name } });
          }
      },
    };
  },
};
