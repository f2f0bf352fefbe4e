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
  /** The comparison with the previous version, if both are puts. */
  readonly comparison?: Comparison | undefined;
  readonly writer?: string | undefined;
  /** The readable lines that are shown instead of the value's bytes. */
  readonly lines?: readonly string[] | undefined;
  /** True if the value has a Secret's data. `keyValue` then lacks it. */
  readonly isHidden?: boolean;
}

export interface ViewOptions extends DifferenceFlags {
  /** Shows full values instead of differences. */
  readonly full?: boolean;
  /** False if a script may read the output. Then only Kubernetes objects are reformatted. */
  readonly isHumanReadable: boolean;
}

/**
 * Returns how each version is shown.
 *
 * @param versions Newest first.
 */
export function versionViews(versions: readonly KeyVersion[], options: ViewOptions): VersionView[] {
  return versions.map((version, index) => {
    const older = versions[index + 1];
    return version.type === "put"
      ? putView(version, older?.type === "put" ? older : undefined, options)
      : version;
  });
}

function putView(version: KeyVersion, older: KeyVersion | undefined, options: ViewOptions): VersionView {
  const { keyValue, revision, isNew, time } = version;
  const { keyText: key, value } = keyValue;
  const compareOptions = { ...options, earliest: time?.earliest };
  const comparison = older && compareValues(key, older.keyValue.value, value, compareOptions);
  const creation = isNew
    ? describeChange({ key, before: undefined, after: value }, compareOptions)
    : undefined;
  const object = describeObject(key, value, { ...options, revision });
  const isHidden = object?.hasHidden === true;
  // An application may keep a manifest as JSON under a key of its own.
  const isKubernetes =
    object !== undefined &&
    (isHidden || parseRegistryKey(key) !== undefined || decodeValue(value).format !== "json");
  const isDocument =
    comparison?.differences.some(({ path, lines }) => path !== "" || lines !== undefined) === true;
  const showsDifferences =
    options.full !== true && (isKubernetes ? object.text !== "" : isDocument && options.isHumanReadable);
  const fullLines = isKubernetes ? (object.text.trimEnd() || `(${object.title})`).split("\n") : undefined;
  return {
    ...version,
    keyValue: isHidden ? withoutValue(keyValue) : keyValue,
    comparison,
    writer: isKubernetes ? (comparison ?? creation)?.writer : undefined,
    lines: showsDifferences && comparison !== undefined ? comparisonLines(comparison) : fullLines,
    isHidden,
  };
}

function comparisonLines({ differences, note, noiseCount }: Comparison): string[] {
  const fields = noiseCount === 1 ? "1 field" : `${noiseCount} fields`;
  return [
    ...(note === undefined ? [] : [`(${note})`]),
    ...differences.flatMap(differenceLines),
    ...(noiseCount > 0 && differences.length === 0
      ? [`(only ${fields} of status or bookkeeping; see --show-noise)`]
      : []),
  ].map((line) => `    ${line}`);
}

function withoutValue({ key, createRevision, modRevision, version, lease }: KeyValue): KeyValue {
  return new KeyValue({ key, value: new Uint8Array(0), createRevision, modRevision, version, lease });
}
