/** Decides how `quorate history` shows each version of a key. */
import { KeyValue, type KeyVersion } from "@quorate/client";
import {
  compareValues,
  decodeValue,
  describeChange,
  describeObject,
  differenceLines,
  parseRegistryKey,
  type Comparison,
} from "@quorate/kubernetes";
import type { DifferenceFlags } from "../output/differences";

export interface VersionView extends KeyVersion {
  /** The comparison with the previous version of the key, if both versions were written by puts. */
  readonly comparison?: Comparison | undefined;
  /** For a Kubernetes object, who wrote this version, if that is known. */
  readonly writer?: string | undefined;
  /** The readable lines that are shown instead of the value's bytes. */
  readonly lines?: readonly string[] | undefined;
  /**
   * True if the value contains the data of a Kubernetes Secret. The value is then removed from `keyValue`.
   */
  readonly isHidden?: boolean;
}

export interface ViewOptions extends DifferenceFlags {
  /** Shows full values instead of differences. */
  readonly full?: boolean;
  /**
   * False if a script may read the output. In that case only Kubernetes objects are reformatted, and other
   * values are printed raw.
   */
  readonly isHumanReadable: boolean;
}

/**
 * Returns how each version is shown.
 *
 * @param versions Newest first.
 */
export function versionViews(versions: readonly KeyVersion[], options: ViewOptions): VersionView[] {
  return versions.map((version, index) => {
    const previousVersion = versions[index + 1];
    return version.type === "put"
      ? putView(version, previousVersion?.type === "put" ? previousVersion : undefined, options)
      : version;
  });
}

function putView(
  version: KeyVersion,
  previousVersion: KeyVersion | undefined,
  options: ViewOptions,
): VersionView {
  const { keyValue, revision, isNew, time } = version;
  const { keyText: key, value } = keyValue;
  const compareOptions = { ...options, earliest: time?.earliest };
  const comparison =
    previousVersion && compareValues(key, previousVersion.keyValue.value, value, compareOptions);
  const creationChange = isNew
    ? describeChange({ key, before: undefined, after: value }, compareOptions)
    : undefined;
  const objectDescription = describeObject(key, value, { ...options, revision });
  const isHidden = objectDescription?.hasHidden === true;
  // An application may store a Kubernetes manifest as JSON under its own key. Such a value isn't treated as a
  // Kubernetes object, unless it contains a Secret.
  const isKubernetes =
    objectDescription !== undefined &&
    (isHidden || parseRegistryKey(key) !== undefined || decodeValue(value).format !== "json");
  const isStructuredValue =
    comparison?.differences.some(({ path, lines }) => path !== "" || lines !== undefined) === true;
  const showsDifferences =
    options.full !== true &&
    (isKubernetes ? objectDescription.text !== "" : isStructuredValue && options.isHumanReadable);
  const wholeObjectLines = isKubernetes
    ? (objectDescription.text.trimEnd() || `(${objectDescription.title})`).split("\n")
    : undefined;
  return {
    ...version,
    keyValue: isHidden ? withoutValue(keyValue) : keyValue,
    comparison,
    writer: isKubernetes ? (comparison ?? creationChange)?.writer : undefined,
    lines: showsDifferences && comparison !== undefined ? comparisonLines(comparison) : wholeObjectLines,
    isHidden,
  };
}

function comparisonLines({ differences, note, noiseCount: bookkeepingFieldCount }: Comparison): string[] {
  const fieldCountText = bookkeepingFieldCount === 1 ? "1 field" : `${bookkeepingFieldCount} fields`;
  return [
    ...(note === undefined ? [] : [`(${note})`]),
    ...differences.flatMap(differenceLines),
    ...(bookkeepingFieldCount > 0 && differences.length === 0
      ? [`(only ${fieldCountText} of status or bookkeeping; see --show-noise)`]
      : []),
  ].map((line) => `    ${line}`);
}

function withoutValue({ key, createRevision, modRevision, version, lease }: KeyValue): KeyValue {
  return new KeyValue({ key, value: new Uint8Array(0), createRevision, modRevision, version, lease });
}
