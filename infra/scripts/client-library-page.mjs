// The page docs/reference/client-library.md, from the types and comments of `@quorate/client` that tsc has
// written.
import { readFileSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import ts from "typescript";

const libraries = resolve(dirname(fileURLToPath(import.meta.url)), "../../libs");
/** What users begin with. The page has these and everything that their signatures name. */
const ROOTS = ["QuorateClient", "compare", "failureOf", "operation"];
/** Exported for tests and for Quorate's own services. */
const INTERNAL = new Set(["ClientDependencies"]);

/** @param tools `table(head, rows)` makes a table. */
export function clientLibraryPage({ generated, table }) {
  const declarations = publicDeclarations();
  const ofKind = (...kinds) =>
    [...declarations].filter(([, { kind }]) => kinds.includes(kind)).sort(([a], [b]) => (a < b ? -1 : 1));
  const sections = (entries) =>
    entries.map(([name, entry]) => section(name, entry, { declarations, table })).join("\n\n");
  const client = [["QuorateClient", declarations.get("QuorateClient")]];
  const classes = ofKind("class").filter(([name]) => name !== "QuorateClient");
  return `${generated}

# Client library

The calls, options, results and errors of \`@quorate/client\`. [How to use it](../tasks/clients/client-library.md) has the examples.

${sections(client)}

## Functions

Ranges, conditions, operations, and the cause of an error.

${sections(ofKind("function", "const"))}

## Classes

${sections(classes.filter(([name]) => !name.endsWith("Error")))}

## Errors

${sections(classes.filter(([name]) => name.endsWith("Error")))}

## Options, results and other types

${sections(ofKind("interface", "type"))}
`;
}

/**
 * Everything that a user can meet: the roots, all functions that make ranges, all errors, and the types that
 * they name.
 */
function publicDeclarations() {
  const exported = exportedDeclarations();
  const isRoot = ([name, { node, file }]) =>
    ROOTS.includes(name) ||
    name.endsWith("Error") ||
    (ts.isFunctionDeclaration(node) && file === "key-range");
  const found = new Map();
  const queue = [...exported].filter(isRoot).map(([name]) => name);
  for (const name of queue) {
    if (found.has(name) || INTERNAL.has(name)) continue;
    const entry = exported.get(name);
    found.set(name, entry);
    const fields = fieldsOf(entry.node).map(({ signature }) => signature);
    for (const text of [...fields, headOf(entry.node)])
      for (const [word] of text.matchAll(/\b[A-Z]\w+/g)) if (exported.has(word)) queue.push(word);
  }
  return found;
}

/** The declarations that `index.ts` exports, by name. */
function exportedDeclarations() {
  const exported = new Map();
  const index = join(libraries, "client/dist/index.d.ts");
  for (const { exportClause, moduleSpecifier } of parse(index).statements.filter(ts.isExportDeclaration)) {
    const path = pathOf(moduleSpecifier.text, index);
    for (const { name } of exportClause.elements) {
      const node = declarationOf(name.text, path);
      if (node === undefined) throw new Error(`${path} does not declare ${name.text}`);
      exported.set(name.text, { node, file: basename(path, ".d.ts"), kind: kindOf(node) });
    }
  }
  return exported;
}

/** Finds a declaration in a file, or in those whose declarations it exports. */
function declarationOf(name, path) {
  const { statements } = parse(path);
  const own = statements.find((node) => namesOf(node).includes(name));
  if (own !== undefined) return own;
  for (const { exportClause, moduleSpecifier } of statements.filter(ts.isExportDeclaration)) {
    if (moduleSpecifier === undefined) continue;
    if (exportClause?.elements.every((element) => element.name.text !== name)) continue;
    const found = declarationOf(name, pathOf(moduleSpecifier.text, path));
    if (found !== undefined) return found;
  }
  return undefined;
}

function pathOf(module, from) {
  const [, library] = /^@quorate\/(.+)/.exec(module) ?? [];
  if (library !== undefined) return join(libraries, library, "dist/index.d.ts");
  return join(dirname(from), `${module}.d.ts`);
}

function parse(path) {
  return ts.createSourceFile(path, readFileSync(path, "utf8"), ts.ScriptTarget.Latest, true);
}

function namesOf(node) {
  if (ts.isVariableStatement(node)) return node.declarationList.declarations.map(({ name }) => name.text);
  return node.name === undefined ? [] : [node.name.text];
}

function kindOf(node) {
  if (ts.isClassDeclaration(node)) return "class";
  if (ts.isInterfaceDeclaration(node)) return "interface";
  if (ts.isFunctionDeclaration(node)) return "function";
  return ts.isVariableStatement(node) ? "const" : "type";
}

/** The members that users may use. They don't construct classes themselves. */
function membersOf(node) {
  const typeNode = ts.isVariableStatement(node) ? node.declarationList.declarations[0].type : node.type;
  const members = node.members ?? (typeNode && ts.isTypeLiteralNode(typeNode) ? typeNode.members : []);
  return members.filter((member) => {
    const modifiers = ts.getModifiers(member) ?? [];
    const isHidden = modifiers.some(({ kind }) =>
      [ts.SyntaxKind.PrivateKeyword, ts.SyntaxKind.ProtectedKeyword].includes(kind),
    );
    const name = member.name?.getText();
    const isInternal = ts.getJSDocTags(member).some(({ tagName }) => tagName.text === "internal");
    return (
      !isHidden &&
      !isInternal &&
      !ts.isConstructorDeclaration(member) &&
      name !== undefined &&
      !/^[#[]/.test(name)
    );
  });
}

function fieldsOf(node) {
  if (isDeclaredOptions(node)) return declaredOptionsOf(node);
  return membersOf(node).map((member) => ({ signature: signatureOf(member), comment: commentOf(member) }));
}

function isDeclaredOptions(node) {
  return ts.isTypeAliasDeclaration(node) && node.type.getText().includes("OptionsOf<");
}

/** The types whose fields a type has too. */
function parentsOf(node) {
  if (isDeclaredOptions(node))
    return (node.type.types ?? []).map((part) => part.getText()).filter((text) => /^\w+$/.test(text));
  return (node.heritageClauses ?? []).flatMap((clause) =>
    clause.types.map((type) => type.getText().replace(/<.*/s, "")),
  );
}

let compiled;

/** The type of such options comes from their declaration, so only the compiler can list its fields. */
function declaredOptionsOf(node) {
  const index = join(libraries, "client/dist/index.d.ts");
  compiled ??= ts.createProgram([index], { strict: true, module: ts.ModuleKind.NodeNext, types: [] });
  const checker = compiled.getTypeChecker();
  const module = checker.getSymbolAtLocation(compiled.getSourceFile(index));
  const fieldsNamed = (name) => {
    const alias = checker.getAliasedSymbol(checker.tryGetMemberInModuleExports(name, module));
    return checker.getPropertiesOfType(checker.getDeclaredTypeOfSymbol(alias));
  };
  const inherited = parentsOf(node)
    .flatMap(fieldsNamed)
    .map(({ name }) => name);
  return fieldsNamed(node.name.text)
    .filter(({ name }) => !inherited.includes(name))
    .map((field) => {
      const type = checker.getNonNullableType(checker.getTypeOfSymbol(field));
      const mark = field.flags & ts.SymbolFlags.Optional ? "?" : "";
      return {
        signature: `${field.name}${mark}: ${checker.typeToString(type)}`,
        comment: commentOf(field.declarations[0]),
      };
    });
}

function signatureOf(node) {
  if (ts.isGetAccessor(node)) return `${node.name.getText()}: ${node.type.getText()}`;
  return textWithoutComments(node)
    .replace(/^(?:export |declare |readonly |get |function )+/, "")
    .replace(/^(\w+) = /, "$1: ")
    .replace(/;$/, "");
}

function textWithoutComments(node) {
  return node
    .getText()
    .replace(/\/\*\*.*?\*\//gs, "")
    .replace(/\s+/g, " ")
    .trim();
}

/** What a type is made of, besides its members. */
function headOf(node) {
  if (ts.isTypeAliasDeclaration(node)) return textWithoutComments(node.type);
  if (ts.isFunctionDeclaration(node)) return signatureOf(node);
  return (node.heritageClauses ?? []).map((clause) => clause.getText()).join(" ");
}

function section(name, { node, kind }, { declarations, table }) {
  const link = (text) => linked(text, declarations);
  const parts = [`### ${name}`];
  const parents = parentsOf(node).filter((parent) => declarations.has(parent) && parent !== name);
  if (kind === "function") parts.push(`\`${signatureOf(node)}\``);
  if (kind === "type" && isTelling(node.type))
    parts.push(`\`\`\`ts\n${textWithoutComments(node).replace(/^export (?:declare )?/, "")}\n\`\`\``);
  const about = [
    link(commentOf(node)),
    parents.length > 0 ? `Has all of ${parents.map((each) => link(`{@link ${each}}`)).join(" and ")}.` : "",
  ];
  parts.push(about.filter(Boolean).join("\n\n"));
  const fields = fieldsOf(node);
  if (kind === "interface" || isDeclaredOptions(node)) parts.push(fieldTable(fields, { link, table }));
  else
    parts.push(
      fields.map(({ signature, comment }) => `- \`${signature}\`${indented(link(comment))}`).join("\n"),
    );
  return parts.filter(Boolean).join("\n\n");
}

/**
 * Whether the definition of a type helps a reader. The fields of others are listed, or only the compiler can
 * work them out.
 */
function isTelling(type) {
  return !ts.isTypeLiteralNode(type) && !ts.isConditionalTypeNode(type) && !type.getText().includes("typeof");
}

function fieldTable(fields, { link, table }) {
  if (fields.length === 0) return "";
  const rows = fields.map(({ signature, comment }) => {
    const meaning = link(comment).replace(/\s*\n\s*/g, " ");
    return [`\`${signature}\``, meaning].map((text) => text.replaceAll("|", "\\|"));
  });
  return table(["field", "meaning"], rows);
}

function indented(text) {
  return text === "" ? "" : `\\\n${text}`.replaceAll("\n", "\n  ");
}

/** The comment before a node as Markdown. */
function commentOf(node) {
  const comment = ts.getJSDocCommentsAndTags(node).find(ts.isJSDoc);
  if (comment === undefined) return "";
  const tags = (comment.tags ?? []).map((tag) => {
    const text = textOf(tag.comment);
    if (ts.isJSDocParameterTag(tag)) return `\`${tag.name.getText()}\`: ${text}`;
    if (ts.isJSDocThrowsTag(tag))
      return `Fails with ${tag.typeExpression?.type.getText() ?? "an error"}${text === "" ? "" : `: ${text}`}`;
    return ts.isJSDocReturnTag(tag) ? `Returns: ${text}` : text;
  });
  return [textOf(comment.comment), ...tags.map((tag) => tag.replace(/([^.:])$/, "$1."))]
    .filter(Boolean)
    .join("\n\n");
}

/** Returns the text of a comment or tag. Inline code that the source has wrapped is put on one line. */
function textOf(comment) {
  const text = (ts.getTextOfJSDocComment(comment) ?? "").trim();
  return text.replace(/```.*?```|`[^`]*`/gs, (code) =>
    code.startsWith("```") ? code : code.replace(/\s*\n\s*/g, " "),
  );
}

/** Turns links to types of this page into links, and others into code. */
function linked(text, declarations) {
  return text.replace(/\{@link (\w+)\}/g, (_all, name) =>
    declarations.has(name) ? `[\`${name}\`](#${name.toLowerCase()})` : `\`${name}\``,
  );
}
