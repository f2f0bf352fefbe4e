// A part is a file of its own that a program loads when it first uses one of its exports. V8 keeps all source that it has loaded, so
// what a process never uses then costs it neither time nor memory. The sources import a part like any other module.
import { dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { specifiersIn } from "./direct-imports.cjs";

const IMPORT = /\bimport (?:(\w+)|\{([^}]*)\}) from "([^"]+)";/g;
const LOADER = fileURLToPath(new URL("load-part.cjs", import.meta.url));

/** Replaces the imports of some modules by getters that load them, and notes which of their exports are used. */
export class LazyImports {
  /** The names of the used exports, by module. */
  #used = new Map();
  #root;
  #loadingCode;

  /**
   * @param loadingCode Takes a package, or a source's path in the workspace without its suffix. Returns an expression for its exports,
   *   or `undefined` if it is imported as usual.
   */
  constructor(root, loadingCode) {
    this.#root = root;
    this.#loadingCode = loadingCode;
  }

  /** Rewrites TypeScript source. Lines keep their numbers. */
  rewrite(source, file) {
    return source.replace(IMPORT, (statement, defaultAlias, list, path) => {
      const module = /^[./]/.test(path) ? this.#sourceOf(path, file) : path;
      if (this.#loadingCode(module) === undefined) return statement;
      const specifiers = specifiersIn(list ?? `default as ${defaultAlias}`).filter(({ isType }) => !isType);
      const names = specifiers.map(({ name }) => name);
      this.#used.set(module, new Set([...(this.#used.get(module) ?? []), ...names]));
      const imports = specifiers.map(({ name, alias }) => `${name} as ${alias}`).join(", ");
      return `import { ${imports} } from "lazy:${module}?${names.join(",")}";${statement.replace(/[^\n]/g, "")}`;
    });
  }

  #sourceOf(path, importer) {
    const file = path.startsWith(".") ? join(dirname(importer), path) : path;
    return relative(this.#root, file).replace(/\.ts$/, "");
  }

  /** The plugin of esbuild for the imports that {@link rewrite} has made. */
  get plugin() {
    return {
      name: "lazy-imports",
      setup: ({ onResolve, onLoad }) => {
        onResolve({ filter: /^lazy:/ }, ({ path }) => ({
          path: path.slice("lazy:".length),
          namespace: "lazy",
          sideEffects: false,
        }));
        onLoad({ filter: /./, namespace: "lazy" }, ({ path }) => {
          const [module, names] = path.split("?");
          const getters = names.split(",").map((name) => `get ${name}() { return loaded().${name}; }`);
          const contents = `let all; const loaded = () => (all ??= ${this.#loadingCode(module)});
            module.exports = { __esModule: true, ${getters.join(", ")} };`;
          return { contents, resolveDir: this.#root };
        });
      },
    };
  }

  /** Returns the source of a part: the used exports of its modules, by module. */
  partSource(modules) {
    const entries = modules.map((module, at) => {
      const names = [...(this.#used.get(module) ?? [])].sort();
      return {
        import: `import { ${names.map((name) => `${name} as ${name}${at}`).join(", ")} } from "${module}";`,
        export: `"${module}": { ${names.map((name) => `${name}: ${name}${at}`).join(", ")} }`,
      };
    });
    return `${entries.map((entry) => entry.import).join("\n")}
      export const modules = { ${entries.map((entry) => entry.export).join(", ")} };`;
  }
}

/** Returns the expression that loads a module from a part. @param folder Where the part is, seen from the program. */
export function partLoadingCode(folder, part, module) {
  return `require(${JSON.stringify(LOADER)})("${folder}/${part}.part.js").modules["${module}"]`;
}
