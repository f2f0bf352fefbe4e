import { printable } from "@quorate/base";
import { decodeObject } from "../decoding/decode-value";
import { textAt } from "../json/json";
import { builtInKindOf, parseRegistryKey, type RegistryKey } from "../schema/registry-key";
import { compareValues, NO_DIFFERENCES, type CompareOptions, type Comparison } from "./compare-values";
import { noiseOfKey, type Noise } from "./noise";
import { findWriter } from "./writer";

/** One write of a key. */
export interface KeyWrite {
  readonly key: string;
  /** The value before the write. `undefined` if the key didn't exist, or if that value isn't known. */
  readonly before: Uint8Array | undefined;
  /** The value after the write. `undefined` for a deletion. */
  readonly after: Uint8Array | undefined;
  /** Whether the write created the key. Default: true if there is no `before`. */
  readonly isCreation?: boolean;
}

/** A write of a key, described for display. */
export interface Change extends Comparison {
  readonly action: "created" | "modified" | "deleted";
  /**
   * What was changed: an object such as `Deployment shop/api`, or else the key. Control characters are
   * escaped.
   */
  readonly subject: string;
  /** The kind of noise, if the whole change is noise. Never set with `showNoise`. */
  readonly noise: Noise | undefined;
}

/** Says what a write did, and whether it is worth showing. */
export function describeChange(write: KeyWrite, options: CompareOptions = {}): Change {
  const { key, before, after, isCreation = before === undefined } = write;
  const putAction = isCreation ? "created" : "modified";
  const action = after === undefined ? "deleted" : putAction;
  const parsed = parseRegistryKey(key, options.prefix);
  const keyNoise = parsed === undefined || options.showNoise ? undefined : noiseOfKey(parsed);
  const comparison = keyNoise === undefined ? compare(write, action, options) : NO_DIFFERENCES;
  const kind = comparison.kind ?? (parsed && builtInKindOf(parsed));
  const isStatus = comparison.noiseCount > 0 && comparison.differences.length === 0;
  const noise = keyNoise ?? (isStatus ? "status" : undefined);
  return { ...comparison, kind, action, subject: printable(formatSubject(key, parsed, kind)), noise };
}

function compare(
  { key, before, after }: KeyWrite,
  action: Change["action"],
  options: CompareOptions,
): Comparison {
  if (action === "modified" && before !== undefined) return compareValues(key, before, after!, options);
  const value = after ?? before;
  const object = value && decodeObject(value);
  return {
    ...NO_DIFFERENCES,
    kind: textAt(object, "kind"),
    writer: action === "created" && object ? findWriter(undefined, object, options) : undefined,
    note: action === "modified" ? "the value before is no longer known" : undefined,
  };
}

function formatSubject(key: string, parsed: RegistryKey | undefined, kind: string | undefined): string {
  if (parsed === undefined) return key;
  // The API server's internal records, such as `/registry/ranges/serviceips`, are identified only by their
  // key.
  const isKnownResource = parsed.group !== undefined || builtInKindOf(parsed) !== undefined;
  if (!isKnownResource && (kind === undefined || parsed.namespace === undefined)) return key;
  const type = kind ?? [parsed.resource, parsed.group].filter(Boolean).join(".");
  return `${type} ${[parsed.namespace, parsed.name].filter(Boolean).join("/")}`;
}
