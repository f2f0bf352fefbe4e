import { accessSync, constants, existsSync } from "node:fs";
import { dirname } from "node:path";
import { messageOf } from "@quorate/base";
import type { LoggerOptions, LogLevel } from "@quorate/telemetry";
import * as z from "zod";
import type { BrokenRule } from "./configuration-error";
import { listOf, oneOf, text } from "./schemas";

const LOG_LEVEL_SCHEMA = oneOf("trace", "debug", "info", "warn", "error");
/** The additional log level names that etcd accepts, mapped to Quorate's levels. */
const ETCD_LEVELS: Readonly<Record<string, LogLevel>> = {
  fatal: "error",
  panic: "error",
  dpanic: "error",
  warning: "warn",
};

export const LOG_OPTIONS = {
  logLevel: {
    schema: z
      .string()
      .toLowerCase()
      .transform((level): unknown => ETCD_LEVELS[level] ?? level)
      .pipe(LOG_LEVEL_SCHEMA)
      .describe(LOG_LEVEL_SCHEMA.description!),
    description: "Least severe level that is logged",
    default: "info",
  },
  logOutputs: {
    schema: listOf(text()),
    description: "Where logs go: stdout, stderr, or paths of files, to which they are appended",
    default: ["stdout"],
  },
  logFormat: {
    schema: oneOf("json", "console").optional(),
    description:
      "Logs as JSON lines, or as text (console); text in a terminal and JSON elsewhere unless given",
  },
} as const;

/** The values of {@link LOG_OPTIONS}, and the name of the process. */
export interface LogSettings {
  readonly name: string;
  readonly logLevel: LogLevel;
  readonly logOutputs: readonly string[];
  readonly logFormat?: "json" | "console" | undefined;
}

export function toLoggerOptions(
  service: string,
  { name, logLevel, logOutputs, logFormat }: LogSettings,
): LoggerOptions {
  const pretty = logFormat === undefined ? undefined : logFormat === "console";
  return { service, name, level: logLevel, outputs: logOutputs, pretty };
}

/** The values of `--log-outputs` that don't name files. */
const NON_FILE_OUTPUTS: ReadonlySet<string> = new Set(["default", "stdout", "stderr", "systemd/journal"]);

/** Returns a problem for each log file that can't be written. */
export function checkLogOutputs(outputs: readonly string[]): BrokenRule[] {
  return outputs.flatMap((path) => {
    if (NON_FILE_OUTPUTS.has(path)) return [];
    try {
      // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
      accessSync(existsSync(path) ? path : dirname(path), constants.W_OK);
      return [];
    } catch (error) {
      return [{ allowed: `--log-outputs: ${path} can't be written: ${messageOf(error)}`, isTransient: true }];
    }
  });
}
