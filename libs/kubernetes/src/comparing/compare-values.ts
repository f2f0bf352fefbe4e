import { decodeValue } from "../decoding/decode-value";
import type { DisplayOptions } from "../decoding/describe-object";
import { isKeyOfSecret, secretPaths, type PropertyPath } from "../decoding/secrets";
import { sameBytes, validText } from "../json/byte-text";
import { parseJson, textAt, type JsonObject } from "../json/json";
import { kindSchema } from "../schema/schema";
import { toDifference, type Difference } from "./difference";
import { jsonDifferences, type JsonDifference } from "./json-differences";
import { withoutNoise } from "./noise";
import { findWriter, type WriterOptions } from "./writer";

export interface CompareOptions extends DisplayOptions, WriterOptions {
  /**
   * If true, changes that normally count as noise are shown too: leases, events, `status`, and bookkeeping
   * fields such as `managedFields`.
   */
  readonly showNoise?: boolean | undefined;
}

/** The result of comparing two values of a key. */
export interface Comparison {
  readonly differences: readonly Difference[];
  /**
   * How many differences were left out as noise (`status` and bookkeeping fields such as `managedFields`).
   */
  readonly noiseCount: number;
  /** The field manager that wrote the newer value, if `managedFields` identifies one. */
  readonly writer: string | undefined;
  /** Why no difference can be shown, such as `encrypted by Kubernetes`. */
  readonly note: string | undefined;
  /** The kind of the newer value, if both values are Kubernetes objects. */
  readonly kind: string | undefined;
}

export const NO_DIFFERENCES: Comparison = {
  differences: [],
  noiseCount: 0,
  writer: undefined,
  note: undefined,
  kind: undefined,
};

/** Compares two values of any key: as Kubernetes objects, as JSON, or as text. */
export function compareValues(
  key: string,
  before: Uint8Array,
  after: Uint8Array,
  options: CompareOptions = {},
): Comparison {
  if (sameBytes(before, after)) return { ...NO_DIFFERENCES, note: "the same value" };
  const oldValue = decodeValue(before);
  const newValue = decodeValue(after);
  if ("object" in oldValue && "object" in newValue)
    return compareObjects(oldValue.object, newValue.object, options);
  if (oldValue.format === "encrypted" || newValue.format === "encrypted")
    return { ...NO_DIFFERENCES, note: "encrypted by Kubernetes, so the differences can't be shown" };
  const objects = [oldValue, newValue].flatMap((value) => ("object" in value ? [value.object] : []));
  if (!options.showSecrets && (isKeyOfSecret(key, options.prefix) || secretPaths(objects).length > 0))
    return { ...NO_DIFFERENCES, differences: [{ path: "", change: "changed", isHidden: true }] };
  const oldText = validText(before);
  const newText = validText(after);
  if (oldText === undefined || newText === undefined)
    return { ...NO_DIFFERENCES, note: `binary, ${before.length} -> ${after.length} bytes` };
  return {
    ...NO_DIFFERENCES,
    differences: compareTexts(oldText, newText).map((difference) => toDifference(difference, false)),
  };
}

function compareObjects(before: JsonObject, after: JsonObject, options: CompareOptions): Comparison {
  const kind = textAt(after, "kind")!;
  const allDifferences = jsonDifferences(before, after, kindSchema(textAt(after, "apiVersion")!, kind));
  const shownDifferences = options.showNoise ? allDifferences : withoutNoise(allDifferences);
  const hiddenSecretPaths = options.showSecrets ? [] : secretPaths([before, after]);
  // If several writes lie between the two values and a field was removed, the writer is unknown. The reason
  // is that `managedFields` doesn't record who removed a field.
  const isWriterUncertain =
    options.spansWrites === true && shownDifferences.some((difference) => difference.after === undefined);
  return {
    differences: shownDifferences.map((difference) =>
      toDifference(
        difference,
        hiddenSecretPaths.some((path) => overlaps(difference, path)),
      ),
    ),
    noiseCount: allDifferences.length - shownDifferences.length,
    writer: isWriterUncertain ? undefined : findWriter(before, after, options),
    note: allDifferences.length === 0 ? "the same object in another encoding" : undefined,
    kind,
  };
}

/**
 * Returns true if the path of a difference and `otherPath` overlap, which means that one is a prefix of the
 * other.
 */
function overlaps({ path }: JsonDifference, otherPath: PropertyPath): boolean {
  return otherPath.every((name, index) => index >= path.length || path[index] === name);
}

/**
 * Compares two texts as JSON if both parse, and otherwise as plain text. JSON that differs only in its
 * formatting is also compared as text.
 */
function compareTexts(before: string, after: string): JsonDifference[] {
  const oldJson = /^\s*[[{]/.test(before) ? parseJson(before) : undefined;
  const newJson = /^\s*[[{]/.test(after) ? parseJson(after) : undefined;
  const differences = oldJson === undefined || newJson === undefined ? [] : jsonDifferences(oldJson, newJson);
  return differences.length > 0 ? differences : [{ path: [], before, after }];
}
