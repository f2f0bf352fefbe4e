/** Decides which parts of a value are secret. */
import { textOfBase64 } from "../json/byte-text";
import { isObject, objectAt, setMember, textAt, valueAt, type Json, type JsonObject } from "../json/json";
import { parseRegistryKey } from "../schema/registry-key";

/** The names of members, from the top of an object. */
export type MemberPath = readonly string[];

const HIDDEN = "(hidden)";
/** Any other member of a Secret is hidden, so that one which the table lacks is safe too. */
const PUBLIC_MEMBERS: ReadonlySet<string> = new Set(["apiVersion", "kind", "metadata", "type", "immutable"]);
/** The annotations in which kubectl, kapp, Rancher, OpenShift and others keep a copy of the object or of its data. */
const COPY_NAME = /applied|original|secret\.value/i;
/** A manifest in JSON or YAML, or gzip or zip in base64. Such a copy may have data that the Secret no longer has. */
const COPY_VALUE = /\b(?:data|stringData)\\*["']?\s*:|^H4sI|^UEsDB/;

/** True for the key of a Secret. A value there that can't be decoded is hidden whole. */
export function isKeyOfSecret(key: string, prefix?: string): boolean {
  const parsed = parseRegistryKey(key, prefix);
  return parsed?.resource === "secrets" && parsed.group === undefined;
}

/**
 * Returns the secret parts of some versions of one object: a Secret's entries, and the annotations that repeat them. An annotation that
 * repeats the data of any version is secret in all of them.
 */
export function secretPaths(versions: readonly JsonObject[]): MemberPath[] {
  if (!versions.some(isSecret)) return [];
  const paths: MemberPath[] = [];
  const texts = new Set<string>();
  for (const [name, member] of versions.flatMap((version) => Object.entries(version))) {
    if (PUBLIC_MEMBERS.has(name)) continue;
    if (!isObject(member)) paths.push([name]);
    for (const [entry, value] of Object.entries(isObject(member) ? member : {})) {
      paths.push([name, entry]);
      if (typeof value === "string") for (const text of spellingsOf(value)) texts.add(text);
    }
  }
  texts.delete("");
  const spellings = [...texts];
  const repeats = (value: Json): boolean =>
    typeof value !== "string" || COPY_VALUE.test(value) || spellings.some((text) => value.includes(text));
  for (const version of versions)
    for (const [name, value] of Object.entries(objectAt(version, "metadata", "annotations") ?? {}))
      if (COPY_NAME.test(name) || repeats(value)) paths.push(["metadata", "annotations", name]);
  return paths;
}

/** Returns a copy of an object with a placeholder at each of its paths. */
export function withHidden(object: JsonObject, paths: readonly MemberPath[]): JsonObject {
  const copy = { ...object };
  for (const [name, group] of Map.groupBy(paths, (path) => path[0]!)) {
    const member = valueAt(object, name);
    const inner = group.map((path) => path.slice(1));
    const isWhole = !isObject(member) || inner.some((path) => path.length === 0);
    if (member !== undefined) setMember(copy, name, isWhole ? HIDDEN : withHidden(member, inner));
  }
  return copy;
}

function isSecret(object: JsonObject): boolean {
  return textAt(object, "kind") === "Secret" && textAt(object, "apiVersion") === "v1";
}

/** The forms in which an annotation may have an entry: in base64, as text, and as text inside JSON. */
function spellingsOf(value: string): string[] {
  const text = (textOfBase64(value) ?? value).trim();
  return [value.replace(/={1,2}$/, ""), text, JSON.stringify(text).slice(1, -1)];
}
