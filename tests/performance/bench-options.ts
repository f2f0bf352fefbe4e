import { parseArgs } from "node:util";

import { optionalOperationNames, usualOperationNames, type Operation } from "./operations";

/** Stacked Quorate has one process and one broker for each member. All load goes to the leader, as for etcd. */
export const targetNames = ["stacked-grpc", "stacked-native", "etcd", "jetstream"] as const;
/** Targets that are only measured on request: Quorate with a process for each service. The last one has event subjects. */
export const optionalTargetNames = ["quorate-grpc", "quorate-native", "quorate-events"] as const;
export type TargetName = (typeof targetNames)[number] | (typeof optionalTargetNames)[number];

const usualCallerCounts = [1, 100, 1000];
const optionalCallerCounts = [10];
const VALUE_BYTES_MAX = 1024 * 1024;

export interface BenchOptions {
  readonly rounds: number;
  /** Seconds of each measurement. */
  readonly seconds: number;
  readonly targets: readonly TargetName[];
  readonly operations: readonly Operation[];
  readonly callers: readonly number[];
  /** Sizes of the values in bytes. Each has keys of its own. */
  readonly valueBytes: readonly number[];
  /** The directory for figures.json and the charts. */
  readonly folder: string | undefined;
}

export const usage = `Compares Quorate with etcd and JetStream: three members each, with the same load one after the other.

  --rounds N           number of measurements of everything (3)
  --seconds N          length of one measurement (3)
  --value-bytes N,…    sizes of values (256)
  --only WORDS         of ${[...targetNames, ...optionalTargetNames].join(", ")};
                       ${[...usualOperationNames, ...optionalOperationNames].join(", ")};
                       ${[...usualCallerCounts, ...optionalCallerCounts].join(", ")} (callers); separated by commas
  --out FOLDER         also write figures.json and a chart (SVG) of each operation there`;

/** @throws {TypeError} An option is unknown or invalid. The message is meant for the user. */
export function parseBenchOptions(args: readonly string[]): BenchOptions {
  const { values } = parseArgs({
    args: [...args],
    options: {
      rounds: { type: "string", default: "3" },
      seconds: { type: "string", default: "3" },
      "value-bytes": { type: "string", default: "256" },
      only: { type: "string", default: "" },
      out: { type: "string" },
    },
  });
  const words = wordsOf(values.only);
  const known = new Set<string>([
    ...targetNames,
    ...optionalTargetNames,
    ...usualOperationNames,
    ...optionalOperationNames,
    ...[...usualCallerCounts, ...optionalCallerCounts].map(String),
  ]);
  const unknown = words.find((word) => !known.has(word));
  if (unknown !== undefined) throw new TypeError(`--only: "${unknown}" is none of ${[...known].join(", ")}`);
  const valueBytes = wordsOf(values["value-bytes"]).map((word) => positive("--value-bytes", word));
  if (valueBytes.length === 0 || !valueBytes.every((n) => Number.isInteger(n) && n <= VALUE_BYTES_MAX))
    throw new TypeError(`--value-bytes needs whole numbers up to ${VALUE_BYTES_MAX}`);
  return {
    rounds: positive("--rounds", values.rounds),
    seconds: positive("--seconds", values.seconds),
    targets: chosen(targetNames, optionalTargetNames, words),
    operations: chosen(usualOperationNames, optionalOperationNames, words),
    callers: chosen(usualCallerCounts, optionalCallerCounts, words),
    valueBytes,
    folder: values.out,
  };
}

function wordsOf(text: string): string[] {
  return text.split(",").filter((word) => word !== "");
}

/** Returns the named entries, or the usual ones if none is named. */
function chosen<Usual extends string | number, Optional extends string | number>(
  usual: readonly Usual[],
  optional: readonly Optional[],
  words: readonly string[],
): readonly (Usual | Optional)[] {
  const named = [...usual, ...optional].filter((one) => words.includes(`${one}`));
  return named.length === 0 ? usual : named;
}

function positive(option: string, text: string): number {
  const value = Number(text);
  if (!(value > 0) || !Number.isFinite(value))
    throw new TypeError(`${option} needs a number above 0, not "${text}"`);
  return value;
}
