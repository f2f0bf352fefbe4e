import { join } from "node:path";
import ts from "typescript";
import { root } from "./scripts/projects.mjs";

/**
 * A rule for the linter: bytes have no `slice`. It copies a Uint8Array, but not a Buffer. So code that
 * changes or keeps the result works with the bytes of a test, and corrupts those from the network or from
 * RocksDB.
 */
export const noBytesSlice = {
  meta: {
    type: "problem",
    schema: [],
    messages: {
      slice:
        "A Buffer's slice is no copy: use subarray for a view, and copyBytes of @quorate/base for a copy.",
    },
  },
  create(context) {
    return {
      "CallExpression[callee.property.name='slice']": (node) => {
        const types = typesOfObject(context, node.callee);
        if (types.some(({ symbol }) => symbol?.name === "Uint8Array" || symbol?.name === "Buffer"))
          context.report({ node, messageId: "slice" });
      },
    };
  },
};

/**
 * Oxlint gives no types to a rule of ours. So this rule has a program of its own, which computes only the few
 * types that it needs.
 */
let program;

/** @param text Stands for the file on disk, because an editor lints text that is not saved yet. */
function programOfWorkspace(file, text) {
  const config = {
    extends: join(root, "tsconfig.base.json"),
    compilerOptions: { jsx: "preserve" },
    exclude: ["**/dist", "**/node_modules"],
  };
  const { fileNames, options } = ts.parseJsonConfigFileContent(config, ts.sys, root);
  const host = ts.createCompilerHost(options);
  host.readFile = (name) => (name === file ? text : ts.sys.readFile(name));
  return ts.createProgram([...fileNames, file], options, host);
}

/** Returns the types that `object` may have in `object.property`. */
function typesOfObject({ filename: file, sourceCode: { text } }, { range: [, end] }) {
  if (program?.getSourceFile(file)?.text !== text) program = programOfWorkspace(file, text);
  const find = (node) => {
    if (node.pos >= end || node.end < end) return undefined;
    return node.end === end && ts.isPropertyAccessExpression(node) ? node : ts.forEachChild(node, find);
  };
  const type = program.getTypeChecker().getTypeAtLocation(find(program.getSourceFile(file)).expression);
  return type.isUnion() ? type.types : [type];
}
