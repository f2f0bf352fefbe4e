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
  /**
   * The kind of noise, if the whole change is routine noise: a lease, an event or a status update. Always
   * `undefined` with the option `showNoise`.
   */
  readonly noise: Noise | undefined;
}

/** Describes what a write changed, and whether the change is only routine noise such as a lease renewal. */
export function describeChange(write: KeyWrite, options: CompareOptions = {}): Change {
  const { key, before, after, isCreation = before === undefined } = write;
  const actionIfPut = isCreation ? "created" : "modified";
  const action = after === undefined ? "deleted" : actionIfPut;
  const registryKey = parseRegistryKey(key, options.prefix);
  const noiseKindOfKey = registryKey === undefined || options.showNoise ? undefined : noiseOfKey(registryKey);
  const comparison = noiseKindOfKey === undefined ? compareWrite(write, action, options) : NO_DIFFERENCES;
  const kind = comparison.kind ?? (registryKey && builtInKindOf(registryKey));
  const isStatusOnlyChange = comparison.noiseCount > 0 && comparison.differences.length === 0;
  const noise = noiseKindOfKey ?? (isStatusOnlyChange ? "status" : undefined);
  return { ...comparison, kind, action, subject: printable(formatSubject(key, registryKey, kind)), noise };
}

function compareWrite(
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

function formatSubject(key: string, registryKey: RegistryKey | undefined, kind: string | undefined): string {
  if (registryKey === undefined) return key;
  // Some keys hold internal records of the API server and not objects, such as `/registry/ranges/serviceips`.
  // Such a record is shown by its plain key.
  const isKnownResource = registryKey.group !== undefined || builtInKindOf(registryKey) !== undefined;
  if (!isKnownResource && (kind === undefined || registryKey.namespace === undefined)) return key;
  const resourceType = kind ?? [registryKey.resource, registryKey.group].filter(Boolean).join(".");
  return `${resourceType} ${[registryKey.namespace, registryKey.name].filter(Boolean).join("/")}`;
}
