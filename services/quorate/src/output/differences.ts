/** The flags shared by the commands that show differences between values. */
import type { Comparison } from "@quorate/kubernetes";
import type { Command } from "commander";
import { withoutZeros, type JsonObject } from "./output-format";

export interface DifferenceFlags {
  readonly showSecrets?: boolean;
  /** True to also show Kubernetes' leases, events, `status` and `managedFields`. */
  readonly showNoise?: boolean;
}

export function addDifferenceOptions(command: Command): Command {
  return command
    .option("--show-secrets", "show the data of Kubernetes Secrets, and the annotations that repeat it")
    .option("--show-noise", "also show Kubernetes' leases, events, status and managedFields");
}

/**
 * Returns the differences between two values as JSON. Unlike the text output, the JSON contains the full
 * values.
 */
export function differencesJson({ differences, note, noiseCount }: Comparison): JsonObject {
  return {
    differences: differences.map(({ isHidden, ...difference }) => ({ ...difference, hidden: isHidden })),
    ...withoutZeros({ note, left_out: noiseCount }),
  };
}
