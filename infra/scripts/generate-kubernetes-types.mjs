// Writes the table by which libs/kubernetes decodes protobuf:   node generate-kubernetes-types.mjs DIRECTORY VERSION
// DIRECTORY has Kubernetes' Go modules `api` and `apimachinery`. libs/kubernetes/README.md says how to get
// them from Debian.
//
// Each `generated.proto` has the fields' numbers and types. Only the Go structs beside it say how a field
// appears in JSON. The modules of CustomResourceDefinitions and APIServices aren't needed, because an API
// server stores those as JSON.
import { globSync, readFileSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { brotliCompressSync } from "node:zlib";
import protobuf from "protobufjs";
import { root } from "./projects.mjs";

const [directory, version] = process.argv.slice(2);
if (version === undefined) throw new Error("Usage: generate-kubernetes-types.mjs DIRECTORY VERSION");

const SCALARS = { string: "string", bytes: "bytes", bool: "bool", int32: "int", int64: "int" };
/** Messages with a JSON form of their own, which the decoder knows. */
const SPECIAL = {
  ".k8s.io.apimachinery.pkg.api.resource.Quantity": "quantity",
  ".k8s.io.apimachinery.pkg.apis.meta.v1.Time": "time",
  ".k8s.io.apimachinery.pkg.apis.meta.v1.MicroTime": "microTime",
  ".k8s.io.apimachinery.pkg.apis.meta.v1.FieldsV1": "json",
  ".k8s.io.apimachinery.pkg.runtime.RawExtension": "json",
  ".k8s.io.apimachinery.pkg.util.intstr.IntOrString": "intOrString",
};

const protos = new protobuf.Root();
/** The Go source of each protobuf package. */
const sources = new Map();
for (const file of globSync("{api,apimachinery}/**/generated.proto", { cwd: directory }).sort()) {
  const packageDirectory = join(directory, dirname(file));
  const parsed = protobuf.parse(readFileSync(join(directory, file), "utf8"), protos, { keepCase: true });
  const goFiles = globSync("*.go", { cwd: packageDirectory }).filter((name) => !/_test|generated/.test(name));
  sources.set(
    `.${parsed.package}`,
    goFiles.map((name) => readFileSync(join(packageDirectory, name), "utf8")).join("\n"),
  );
}
protos.resolveAll();

/** The name of each distinct list of fields. Most versions of a type are equal, and so share one row. */
const names = new Map();
const kinds = {};
// A stable version comes first, so that its types get the names without a number.
const isStable = (name) => /\.v\d+$/.test(name);
for (const [name, source] of [...sources].sort(([a], [b]) => isStable(b) - isStable(a))) {
  if (!name.startsWith(".k8s.io.api.")) continue;
  const group = /^const GroupName = "(.*)"/m.exec(source)[1];
  const apiVersion = [group, name.split(".").at(-1)].filter(Boolean).join("/");
  for (const message of protos.lookup(name).nestedArray)
    if (isKind(message)) kinds[`${apiVersion} ${message.name}`] = typeName(message);
}

const rows = (entries) => entries.map(([key, value]) => `  "${key}": "${value}",\n`).join("");
writeFileSync(
  join(root, "libs/kubernetes/src/schema/api-types.ts"),
  `// Made by infra/scripts/generate-kubernetes-types.mjs from the API definitions of Kubernetes ${version}. Don't edit it.
// Those are copyright The Kubernetes Authors, under the Apache License 2.0. schema.ts explains the notation.

/** The message of each built-in kind, by its apiVersion and kind. */
export const KINDS: Readonly<Record<string, string>> = {
${rows(Object.entries(kinds))}};

/** The fields of each message. */
export const MESSAGES: Readonly<Record<string, string>> = {
${rows([...names].map(([fields, name]) => [name, fields]).sort())}};
`,
);
writeFileSync(join(root, "libs/kubernetes/testing/filled-objects.json.br"), filledObjects());

/** True for an object with a type and metadata. Lists and templates are none. */
function isKind(message) {
  return (
    message.fields?.metadata?.resolvedType.name === "ObjectMeta" && /\.TypeMeta\s/.test(structOf(message))
  );
}

function typeName(message) {
  if (message.fullName in SPECIAL) return SPECIAL[message.fullName];
  const source = sources.get(message.parent.fullName);
  // Protobuf has no list as a map's value, so such a list is wrapped in a message.
  if (source.includes(`\ntype ${message.name} []string`)) return "strings";
  if (new RegExp(`^func \\(\\w+ \\*?${message.name}\\) MarshalJSON`, "m").test(source))
    throw new Error(
      `${message.fullName} has a JSON form of its own. Teach it to the decoder, and list it in SPECIAL.`,
    );
  const fields = message.fieldsArray
    .toSorted((a, b) => a.id - b.id)
    .map((field) => fieldText(field, goFieldOf(message, field)))
    .join(",");
  if (!names.has(fields)) {
    const taken = new Set(names.values());
    let name = message.name;
    for (let count = 2; taken.has(name); count += 1) name = `${message.name}${count}`;
    names.set(fields, name);
  }
  return names.get(fields);
}

function fieldText(field, { jsonName, options, isPointer, mergeKeys }) {
  const type = field.resolvedType ? typeName(field.resolvedType) : SCALARS[field.type];
  if (type === undefined) throw new Error(`${field.fullName} has the unknown type ${field.type}.`);
  const shape = field.map ? "{}" : field.repeated ? `[${mergeKeys.join("+")}]` : "";
  const isOptional = options.includes("omitempty") || options.includes("omitzero");
  const mayBeNil = isPointer || shape !== "" || type === "bytes";
  // Go's `omitempty` never leaves out a struct.
  const omitsZero = field.resolvedType ? options.includes("omitzero") : isOptional;
  const flag = mayBeNil && !isOptional ? "!" : omitsZero && !isPointer && shape === "" ? "?" : "";
  return `${field.id} ${jsonName || "-"} ${shape}${type}${flag}`;
}

/** Returns the body of a message's Go struct, which may be that of another package: `type Rule v1.Rule`. */
function structOf({ name, parent }) {
  const source = sources.get(parent.fullName);
  const [, alias, original] = new RegExp(`^type ${name} (\\w+)\\.(\\w+)$`, "m").exec(source) ?? [];
  if (alias === undefined)
    return new RegExp(`^type ${name} struct \\{$(.*?)^\\}`, "ms").exec(source)?.[1] ?? "";
  const path = new RegExp(`^\\s*${alias} "(.*)"`, "m").exec(source)[1];
  return structOf(protos.lookupType(`.${path.replaceAll("/", ".")}.${original}`));
}

/** Finds a field in its Go struct, by the number in its tag. */
function goFieldOf(message, field) {
  for (const [, comment, declaration, tags] of structOf(message).matchAll(
    /((?:^\s*\/\/.*\n)*)^\s*([^/\s].*?)\s+`(.*)`/gm,
  )) {
    if (Number(/protobuf:"\w+,(\d+)/.exec(tags)?.[1]) !== field.id) continue;
    const [jsonName, ...options] = /json:"(.*?)"/.exec(tags)[1].split(",");
    const listKeys = [...comment.matchAll(/\+listMapKey=(\w+)/g)].map(([, key]) => key);
    const mergeKeys = listKeys.length > 0 ? listKeys : (/patchMergeKey:"(\w+)"/.exec(tags)?.slice(1) ?? []);
    return { jsonName, options, isPointer: /(?:^|\s)\*/.test(declaration), mergeKeys };
  }
  throw new Error(`${field.fullName} is not in its Go struct.`);
}

/** Kubernetes' own test data: each kind with every field filled, as protobuf and as JSON. */
function filledObjects() {
  const objects = globSync(join(directory, "api/testdata/HEAD/*.pb"))
    .sort()
    .map((file) => ({
      name: basename(file, ".pb"),
      protobuf: readFileSync(file, "latin1"),
      json: JSON.parse(readFileSync(file.replace(/pb$/, "json"), "utf8")),
    }))
    .filter(({ json }) => `${json.apiVersion} ${json.kind}` in kinds);
  return brotliCompressSync(JSON.stringify(objects));
}
