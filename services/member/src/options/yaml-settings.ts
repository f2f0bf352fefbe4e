import { isAlias, isMap, isScalar, isSeq, parseAllDocuments, type Document, type YAMLMap } from "yaml";

/**
 * Parses a YAML configuration file as etcd does. etcd reads the file with go-yaml 2, and then matches the
 * names as Go's JSON decoder does. Both deviate from the YAML standard in ways that can change a security
 * setting, so this file walks the parsed document itself.
 */

/**
 * A scalar YAML value. `text` is the value as it is written in the file: for example, the number 1 may be
 * written as `01`.
 */
export interface SingleValue {
  readonly value: string | number | boolean;
  readonly text: string;
}

export type Setting = SingleValue | readonly SingleValue[] | Settings;
/** A group of settings, keyed by their names in lower case. A setting without a value is `undefined`. */
export type Settings = ReadonlyMap<string, Setting | undefined>;

/**
 * The maximum nesting depth. Real files nest only one level deep. The limit stops the endless recursion that
 * a YAML anchor causes if it contains itself.
 */
const DEPTH_MAX = 16;

/**
 * Parses a YAML file, and returns the settings of each document in it that isn't empty.
 *
 * @throws {Error} The text is not valid YAML, or a document is not a mapping of names to values.
 */
export function parseYamlSettings(text: string): Settings[] {
  return parseAllDocuments(text, { uniqueKeys: false }).flatMap((document) => {
    const [error] = document.errors;
    if (error !== undefined) throw error;
    const content = parseSetting(document.contents, document, 0);
    if (content === undefined) return [];
    if (isSettings(content)) return [content];
    throw new TypeError("it needs names of flags and their values");
  });
}

export function isSettings(setting: Setting | undefined): setting is Settings {
  return setting instanceof Map;
}

function parseSetting(nodeOrAlias: unknown, document: Document, depth: number): Setting | undefined {
  if (depth > DEPTH_MAX) throw new RangeError(`it is nested more than ${DEPTH_MAX} deep`);
  const node = resolveAlias(nodeOrAlias, document);
  if (isMap(node)) return parseSettingsMap(node, document, depth);
  if (isSeq(node)) return node.items.flatMap((item) => singleValueOf(resolveAlias(item, document)) ?? []);
  return singleValueOf(node);
}

function parseSettingsMap(map: YAMLMap, document: Document, depth: number): Settings {
  const settings = new Map<string, Setting | undefined>();
  const originalSpellingByName = new Map<string, string>();
  for (const { key, value } of map.items) {
    const originalSpelling = singleValueOf(resolveAlias(key, document))?.text ?? "";
    const name = originalSpelling.toLowerCase();
    if (name === "<<") {
      // Unlike in the YAML standard, a merge key (`<<`) overrides the settings that come before it.
      for (const [mergedName, setting] of mergedSettings(value, document, depth + 1))
        settings.set(mergedName, setting);
      continue;
    }
    const earlierSetting = settings.get(name);
    const setting = parseSetting(value, document, depth + 1);
    // If a group appears twice with different capitalization, YAML sees two keys. So the second group is
    // merged into the first instead of replacing it.
    const isOtherSpellingOfGroup =
      isSettings(earlierSetting) && originalSpelling !== (originalSpellingByName.get(name) ?? name);
    settings.set(
      name,
      isOtherSpellingOfGroup && isSettings(setting) ? new Map([...earlierSetting, ...setting]) : setting,
    );
    originalSpellingByName.set(name, originalSpelling);
  }
  return settings;
}

/**
 * Returns the settings that a YAML merge key (`<<`) refers to. If it lists several groups, earlier groups
 * take precedence.
 */
function mergedSettings(nodeOrAlias: unknown, document: Document, depth: number): Settings {
  const node = resolveAlias(nodeOrAlias, document);
  const groups = (isSeq(node) ? node.items : [node]).map((item) => parseSetting(item, document, depth));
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
