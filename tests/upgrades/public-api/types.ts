import { join } from "node:path";
import ts from "typescript";

import { repositoryRoot } from "../../harness/repository";

const OPTIONS: ts.CompilerOptions = {
  strict: true,
  target: ts.ScriptTarget.ES2025,
  lib: ["lib.esnext.d.ts"],
  module: ts.ModuleKind.NodeNext,
  types: ["node", "jest"],
  typeRoots: [join(repositoryRoot, "node_modules/@types")],
};
/** Each entry of the published packages: its source in a release, and the declarations of today's build. */
const ENTRIES = [
  ["libs/client/src/index.ts", "libs/client/dist/package/index.d.ts"],
  ["libs/testcontainers/src/index.ts", "libs/testcontainers/dist/package/index.d.mts"],
  ["libs/testcontainers/src/local.ts", "libs/testcontainers/dist/package/local.d.mts"],
] as const;

// One host for all programs, so that each file is parsed once.
const host = ts.createCompilerHost(OPTIONS);
const parsed = new Map<string, ts.SourceFile | undefined>();
const { getSourceFile } = host;
host.getSourceFile = (path, ...rest) =>
  parsed.get(path) ?? parsed.set(path, getSourceFile(path, ...rest)).get(path);

/**
 * Compiles files against today's packages.
 *
 * @returns The mistakes in these files, each with its line of code.
 */
export function mistakesIn(files: readonly string[]): string[] {
  const program = ts.createProgram(files, OPTIONS, host);
  return files.flatMap((path) => {
    const file = program.getSourceFile(path)!;
    return program.getSemanticDiagnostics(file).map(({ start = 0, messageText }) => {
      const code = file.text.split("\n")[file.getLineAndCharacterOfPosition(start).line]!.trim();
      return `${path.split("/").at(-1)}: ${code}: ${ts.flattenDiagnosticMessageText(messageText, " ")}`;
    });
  });
}

/**
 * Compares what the packages of the release in `root` export with today's. Names that it has tagged as
 * outdated don't count.
 */
export function compareExports(root: string): { readonly compared: number; readonly findings: string[] } {
  const entries = ENTRIES.map(([old, now]) => [join(root, old), join(repositoryRoot, now)] as const);
  const paths = { "@quorate/*": [join(root, "libs/*/src/index.ts")] };
  const program = ts.createProgram(entries.flat(), { ...OPTIONS, paths }, host);
  const checker = program.getTypeChecker();
  const exportsOf = (path: string): Map<string, ts.Symbol> => {
    const all = checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(path)!)!);
    const target = (one: ts.Symbol) =>
      one.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(one) : one;
    const isCurrent = (one: ts.Symbol): boolean => !one.declarations?.some(ts.getJSDocDeprecatedTag);
    return new Map(all.filter(isCurrent).map((one) => [one.name, target(one)]));
  };
  const exported = new Set(entries.flatMap(([oldEntry]) => [...exportsOf(oldEntry).values()]));
  const comparison = new Comparison(checker, exported);
  for (const [oldEntry, newEntry] of entries) {
    const today = exportsOf(newEntry);
    for (const [name, old] of exportsOf(oldEntry)) {
      const now = today.get(name);
      if (now === undefined) comparison.findings.push(`${name} is gone`);
      else if (old.flags & ts.SymbolFlags.Value)
        comparison.types(checker.getTypeOfSymbol(old), checker.getTypeOfSymbol(now), name, false);
      else
        comparison.fields(checker.getDeclaredTypeOfSymbol(old), checker.getDeclaredTypeOfSymbol(now), name);
    }
  }
  return { compared: comparison.seen.size, findings: comparison.findings };
}

/**
 * Walks through an old and a new type side by side. The compiler can't compare them as a whole: to it, two
 * copies of a class with private fields always differ. An input, which a program gives, may get wider. A
 * result may get narrower.
 */
class Comparison {
  readonly findings: string[] = [];
  readonly seen = new Map<unknown, Set<string>>();

  /** @param exported All that the release exports. */
  constructor(
    private readonly checker: ts.TypeChecker,
    private readonly exported: ReadonlySet<ts.Symbol>,
  ) {}

  /**
   * A program can both make and read an object of an exported type, so its fields must stay, and stay
   * required.
   */
  fields(old: ts.Type, now: ts.Type, place: string): void {
    const today = membersOf(now);
    for (const [name, { flags }] of isObject(old) ? membersOf(old) : []) {
      if (!today.has(name)) this.findings.push(`${place}.${name} is gone`);
      else if (today.get(name)!.flags & ~flags & ts.SymbolFlags.Optional)
        this.findings.push(`${place}.${name} is now optional`);
    }
  }

  types(old: ts.Type, now: ts.Type, place: string, isInput: boolean): void {
    const { checker } = this;
    const [given, taken] = isInput ? [old, now] : [now, old];
    if ((given.flags | taken.flags) & (ts.TypeFlags.Any | ts.TypeFlags.Unknown)) return;
    if (partsOf(taken).some((part) => part.flags & ts.TypeFlags.Instantiable)) return;
    for (const part of partsOf(given)) {
      const match = isObject(part) ? this.#closest(part, partsOf(taken).filter(isObject)) : undefined;
      // A result may have a new value in a list of texts, such as a new code of an error.
      if (
        !isInput &&
        part.isStringLiteral() &&
        taken.isUnion() &&
        taken.types.some((one) => one.isStringLiteral())
      )
        continue;
      if (match !== undefined) this.#objects(isInput ? part : match, isInput ? match : part, place, isInput);
      else if (!checker.isTypeAssignableTo(part, taken))
        this.findings.push(`${place} was ${checker.typeToString(old)}, and is ${checker.typeToString(now)}`);
    }
  }

  /** The part of a union, or the first parameter of an overload, that stands for `type` on the other side. */
  #closest(type: ts.Type, others: readonly ts.Type[]): ts.Type | undefined {
    const likeness = (other: ts.Type): number =>
      Number(this.checker.typeToString(type) === this.checker.typeToString(other)) * 2000 +
      Number(this.checker.isTypeAssignableTo(type, other)) * 1000 +
      type.getProperties().filter(({ name }) => other.getProperty(name)).length;
    return others.length < 2
      ? others[0]
      : others.toSorted((one, other) => likeness(other) - likeness(one))[0];
  }

  #objects(old: ts.Type, now: ts.Type, place: string, isInput: boolean): void {
    const { checker } = this;
    // A program gets instances of classes from the library, so they are compared as results.
    if (old === now || (isInput && old.isClass())) return;
    if (old.getSymbol() === now.getSymbol() && "target" in old) {
      // A type of the language, such as Promise.
      const [olds, nows] = [old, now].map((type) => checker.getTypeArguments(type as ts.TypeReference));
      return olds!.forEach((type, at) => nows![at] && this.types(type, nows![at], place, isInput));
    }
    // By declaration, because a generic class makes new types without end.
    const key = old.getSymbol()?.declarations?.[0] ?? old;
    const kind = `${isInput} ${checker.typeToString(now).split("<")[0]}`;
    const kinds = this.seen.get(key) ?? new Set();
    if (kinds.has(kind)) return;
    this.seen.set(key, kinds.add(kind));
    const owner = /^[A-Z]\w*/.exec((old.aliasSymbol ?? old.getSymbol())?.name ?? "")?.[0] ?? place;
    const [olds, nows] = [membersOf(old), membersOf(now)];
    for (const [name, member] of olds) {
      if (nows.has(name))
        this.types(
          checker.getTypeOfSymbol(member),
          checker.getTypeOfSymbol(nows.get(name)!),
          `${owner}.${name}`,
          isInput,
        );
      else this.findings.push(`${owner}.${name} is gone, at ${place}`);
    }
    for (const [name, { flags }] of nows)
      if (isInput && !olds.has(name) && !(flags & ts.SymbolFlags.Optional))
        this.findings.push(`${owner}.${name} is now required`);
    for (const form of [ts.SignatureKind.Call, ts.SignatureKind.Construct]) {
      checker.getSignaturesOfType(old, form).forEach((signature) => {
        if (form === ts.SignatureKind.Construct && this.#needsInternals(signature)) return;
        const overloads = checker.getSignaturesOfType(now, form);
        // An overload that needs more arguments takes none of the old calls that lack them.
        const fitting = overloads.filter((one) => this.#requiredBy(one) <= this.#requiredBy(signature));
        const today = (fitting.length > 0 ? fitting : overloads).toSorted(
          (a, b) => b.parameters.length - a.parameters.length,
        );
        const firsts = today.map((one) => one.getTypeParameterAtPosition(0));
        const match = today[firsts.indexOf(this.#closest(signature.getTypeParameterAtPosition(0), firsts)!)];
        if (match === undefined) this.findings.push(`${owner} can't be called`);
        else this.#signatures(signature, match, owner, isInput);
      });
    }
  }

  /**
   * Only the library can call a constructor that needs one of its classes or interfaces which it doesn't
   * export.
   */
  #needsInternals(signature: ts.Signature): boolean {
    return signature.parameters
      .slice(0, this.#requiredBy(signature))
      .map((parameter) => this.checker.getTypeOfSymbol(parameter))
      .flatMap((type) => (type.isIntersection() ? type.types : type))
      .some((type) => {
        const named = type.getSymbol();
        if (named === undefined || !(named.flags & (ts.SymbolFlags.Class | ts.SymbolFlags.Interface)))
          return false;
        return !named.declarations![0]!.getSourceFile().isDeclarationFile && !this.exported.has(named);
      });
  }

  #requiredBy({ parameters }: ts.Signature): number {
    return parameters.filter(
      ({ valueDeclaration }) =>
        !this.checker.isOptionalParameter(valueDeclaration as ts.ParameterDeclaration),
    ).length;
  }

  #signatures(old: ts.Signature, now: ts.Signature, place: string, isInput: boolean): void {
    now.parameters.forEach((parameter, at) => {
      const was = old.parameters[at];
      const declaration = parameter.valueDeclaration as ts.ParameterDeclaration;
      if (was !== undefined)
        this.types(
          old.getTypeParameterAtPosition(at),
          now.getTypeParameterAtPosition(at),
          `${place}(${was.name})`,
          !isInput,
        );
      else if (!isInput && !declaration.dotDotDotToken && !this.checker.isOptionalParameter(declaration))
        this.findings.push(`${place}(${parameter.name}) is now required`);
    });
    for (const { name } of old.parameters.slice(now.parameters.length))
      this.findings.push(`${place}(${name}) is gone`);
    this.types(old.getReturnType(), now.getReturnType(), `${place}()`, isInput);
  }
}

const partsOf = (type: ts.Type): ts.Type[] => (type.isUnion() ? type.types : [type]);
const isObject = (type: ts.Type): boolean =>
  (type.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection)) !== 0;

/**
 * The public members by name. The compiler's name of a symbol such as `Symbol.dispose` ends with a number
 * that varies.
 */
function membersOf(type: ts.Type): Map<string, ts.Symbol> {
  const isPublic = ({ name, valueDeclaration }: ts.Symbol): boolean =>
    !name.startsWith("#") &&
    !(
      valueDeclaration && ts.getJSDocTags(valueDeclaration).some(({ tagName }) => tagName.text === "internal")
    ) &&
    !(
      valueDeclaration &&
      ts.getCombinedModifierFlags(valueDeclaration) & ts.ModifierFlags.NonPublicAccessibilityModifier
    );
  return new Map(
    type
      .getProperties()
      .filter(isPublic)
      .map((one) => [one.name.replace(/@\d+$/, ""), one]),
  );
}
