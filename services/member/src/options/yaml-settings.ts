import { isAlias, isMap, isScalar, isSeq, parseAllDocuments, type Document, type YAMLMap } from "yaml";

/*
 * etcd reads its configuration file with go-yaml 2, and then matches the names as Go's JSON decoder does. Both differ from the YAML
 * standard in ways that can decide over a setting for security, so this file walks the parsed document itself.
 */

/** A single value. `text` is how it is written: the number 1 may stand as `01`. */
export interface SingleValue {
  readonly value: string | number | boolean;
  readonly text: string;
}

export type Setting = SingleValue | readonly SingleValue[] | Settings;
/** By their names in lower case. A setting without a value is `undefined`. */
export type Settings = ReadonlyMap<string, Setting | undefined>;

/** A group is one level. An anchor that contains itself would never end. */
const DEPTH_MAX = 16;

/**
 * Returns the settings of each document that isn't empty.
 *
 * @throws {Error} The text is no YAML, or a document has no names with values.
 */
export function parseYamlSettings(text: string): Settings[] {
  return parseAllDocuments(text, { uniqueKeys: false }).flatMap((document) => {
    const [error] = document.errors;
    if (error !== undefined) throw error;
    const content = settingOf(document.contents, document, 0);
    if (content === undefined) return [];
    if (isSettings(content)) return [content];
    throw new TypeError("it needs names of flags and their values");
  });
}

export function isSettings(setting: Setting | undefined): setting is Settings {
  return setting instanceof Map;
}

function settingOf(nodeOrAlias: unknown, document: Document, depth: number): Setting | undefined {
  if (depth > DEPTH_MAX) throw new RangeError(`it is nested more than ${DEPTH_MAX} deep`);
  const node = resolveAlias(nodeOrAlias, document);
  if (isMap(node)) return settingsOf(node, document, depth);
  if (isSeq(node)) return node.items.flatMap((item) => singleValueOf(resolveAlias(item, document)) ?? []);
  return singleValueOf(node);
}

function settingsOf(map: YAMLMap, document: Document, depth: number): Settings {
  const settings = new Map<string, Setting | undefined>();
  const spellings = new Map<string, string>();
  for (const { key, value } of map.items) {
    const spelling = singleValueOf(resolveAlias(key, document))?.text ?? "";
    const name = spelling.toLowerCase();
    if (name === "<<") {
      // Unlike in the standard, a merge replaces the settings above it.
      for (const [inner, setting] of mergedSettings(value, document, depth + 1)) settings.set(inner, setting);
      continue;
    }
    const before = settings.get(name);
    const setting = settingOf(value, document, depth + 1);
    // Two spellings of a group are two keys to YAML, so neither replaces the other.
    const isSecond = isSettings(before) && spelling !== (spellings.get(name) ?? name);
    settings.set(name, isSecond && isSettings(setting) ? new Map([...before, ...setting]) : setting);
    spellings.set(name, spelling);
  }
  return settings;
}

/** Returns the settings behind a merge key. Of several groups, the first one counts most. */
function mergedSettings(nodeOrAlias: unknown, document: Document, depth: number): Settings {
  const node = resolveAlias(nodeOrAlias, document);
  const groups = (isSeq(node) ? node.items : [node]).map((item) => settingOf(item, document, depth));
  if (!groups.every(isSettings)) throw new TypeError("<< needs groups of settings");
  return new Map(groups.toReversed().flatMap((group) => [...group]));
}

function singleValueOf(node: unknown): SingleValue | undefined {
  if (node === null) return undefined;
  if (!isScalar(node)) return { value: JSON.stringify(node), text: JSON.stringify(node) };
  const { value, source } = node as { value: SingleValue["value"] | null; source?: string };
  if (value === null) return undefined;
  return { value, text: typeof value === "string" ? value : (source ?? String(value)) };
}

function resolveAlias(node: unknown, document: Document): unknown {
  if (!isAlias(node)) return node;
  const target = node.resolve(document);
  if (target === undefined) throw new ReferenceError(`the anchor &${node.source} is missing`);
  return target;
}
