/** Decides which parts of a value are secret. */
import { decodeBase64Text } from "../json/byte-text";
import { isObject, objectAt, setProperty, textAt, valueAt, type Json, type JsonObject } from "../json/json";
import { parseRegistryKey } from "../schema/registry-key";

/** A path of property names, starting at the root of an object. */
export type PropertyPath = readonly string[];

const REDACTED_PLACEHOLDER = "(hidden)";
/**
 * The properties of a Kubernetes Secret that may be shown. All other properties are hidden, so an unknown
 * property can't leak secret data.
 */
const PUBLIC_PROPERTIES: ReadonlySet<string> = new Set([
  "apiVersion",
  "kind",
  "metadata",
  "type",
  "immutable",
]);
/**
 * Matches the names of annotations in which tools keep a copy of an object or of its data. kubectl, kapp,
 * Rancher and OpenShift are such tools.
 */
const COPY_ANNOTATION_NAME = /applied|original|secret\.value/i;
/**
 * Matches an annotation value that may be a copy of a Secret: a JSON or YAML manifest, or gzip or zip in
 * base64. Searching for the Secret's current data isn't enough, because the copy may contain older data.
 */
const COPY_ANNOTATION_VALUE = /\b(?:data|stringData)\\*["']?\s*:|^H4sI|^UEsDB/;

/** Returns true for the key of a Secret. If the value of such a key can't be decoded, all of it is hidden. */
export function isKeyOfSecret(key: string, prefix?: string): boolean {
  const parsed = parseRegistryKey(key, prefix);
  return parsed?.resource === "secrets" && parsed.group === undefined;
}

/**
 * Returns the paths of the properties to hide in the given versions of one object: the data entries of a
 * Secret, and the annotations that repeat that data. An annotation that repeats the data of any version is
 * hidden in all versions.
 */
export function secretPaths(versions: readonly JsonObject[]): PropertyPath[] {
  if (!versions.some(isSecret)) return [];
  const paths: PropertyPath[] = [];
  const secretTexts = new Set<string>();
  for (const [name, propertyValue] of versions.flatMap((version) => Object.entries(version))) {
    if (PUBLIC_PROPERTIES.has(name)) continue;
    if (!isObject(propertyValue)) paths.push([name]);
    for (const [entryName, value] of Object.entries(isObject(propertyValue) ? propertyValue : {})) {
      paths.push([name, entryName]);
      if (typeof value === "string") for (const text of encodingsOf(value)) secretTexts.add(text);
    }
  }
  secretTexts.delete("");
  const secretTextList = [...secretTexts];
  const mayRepeatSecret = (value: Json): boolean =>
    typeof value !== "string" ||
    COPY_ANNOTATION_VALUE.test(value) ||
    secretTextList.some((text) => value.includes(text));
  for (const version of versions)
    for (const [name, value] of Object.entries(objectAt(version, "metadata", "annotations") ?? {}))
      if (COPY_ANNOTATION_NAME.test(name) || mayRepeatSecret(value))
        paths.push(["metadata", "annotations", name]);
  return paths;
}

/** Returns a copy of an object in which the value at each of `paths` is replaced by a placeholder. */
export function redact(object: JsonObject, paths: readonly PropertyPath[]): JsonObject {
  const copy = { ...object };
  for (const [name, pathsOfProperty] of Map.groupBy(paths, (path) => path[0]!)) {
    const propertyValue = valueAt(object, name);
    const subpaths = pathsOfProperty.map((path) => path.slice(1));
    const hidesWholeProperty = !isObject(propertyValue) || subpaths.some((path) => path.length === 0);
    if (propertyValue !== undefined)
      setProperty(copy, name, hidesWholeProperty ? REDACTED_PLACEHOLDER : redact(propertyValue, subpaths));
  }
  return copy;
}

function isSecret(object: JsonObject): boolean {
  return textAt(object, "kind") === "Secret" && textAt(object, "apiVersion") === "v1";
}

/**
 * Returns the forms in which an annotation may contain a Secret's entry: as base64, as text, and as text
 * inside JSON.
 */
function encodingsOf(value: string): string[] {
  const text = (decodeBase64Text(value) ?? value).trim();
  return [value.replace(/={1,2}$/, ""), text, JSON.stringify(text).slice(1, -1)];
}
