import { styleText } from "node:util";
import { parseBrokerLogLine } from "@quorate/broker";
import { printable } from "@quorate/base";
import { truncateText } from "@quorate/inspection";

export interface LogLineOptions {
  /** Whether the log level is printed in color. */
  readonly color: boolean;
  /** Column width of the process names. */
  readonly nameWidth: number;
}

type LogLevel = keyof typeof LEVEL_COLORS;

interface LogRecord {
  /** Milliseconds since 1970; `undefined` if the line has no time. */
  readonly time: number | undefined;
  readonly level: LogLevel | undefined;
  readonly message: string;
}

/**
 * The fields of a JSON log line that aren't printed as `key=value`. They are either shown in another form, or
 * are the same in every line of a process.
 */
const OMITTED_FIELDS = new Set(["level", "time", "message", "name", "service", "error"]);
const SHOWN_FIELDS_MAX = 6;
const FIELD_CHARACTERS_MAX = 60;
const LEVEL_COLORS = {
  trace: "gray",
  debug: "gray",
  info: "green",
  warn: "yellow",
  error: "red",
  fatal: "red",
} as const;
/** Maps nats-server's abbreviations of log levels to the level names. */
const NATS_LEVELS: Readonly<Record<string, LogLevel>> = {
  INF: "info",
  WRN: "warn",
  ERR: "error",
  FTL: "fatal",
  DBG: "debug",
  TRC: "trace",
};

/**
 * Formats one line of a process's output for a terminal: time, name, level, message and a few fields.
 * Understands the log formats of nats-server and of Quorate's services. Other lines are shown unchanged.
 *
 * @returns `undefined` for lines that aren't shown in the terminal: empty lines, and the broker's info and
 *   debug lines.
 */
export function renderLogLine(
  processName: string,
  line: string,
  options: LogLineOptions,
): string | undefined {
  if (line.trim() === "") return undefined;
  const brokerRecord = parseNatsRecord(line);
  if (brokerRecord !== undefined && (brokerRecord.level === "info" || brokerRecord.level === "debug"))
    return undefined;
  const record = parseServiceRecord(line) ??
    brokerRecord ?? { time: undefined, level: undefined, message: line };
  const level = (record.level ?? "").padEnd(5);
  const coloredLevel =
    options.color && record.level !== undefined
      ? styleText(LEVEL_COLORS[record.level], level, { validateStream: false })
      : level;
  const time = record.time === undefined ? " ".repeat(12) : timeOfDay(record.time);
  return `${time} ${processName.padEnd(options.nameWidth)} ${coloredLevel} ${printable(record.message)}`;
}

function parseServiceRecord(line: string): LogRecord | undefined {
  if (!line.startsWith("{")) return undefined;
  let fields: Record<string, unknown>;
  try {
    fields = JSON.parse(line) as Record<string, unknown>;
  } catch {
    return undefined;
  }
  return {
    time: Date.parse(String(fields.time)) || undefined,
    level: Object.hasOwn(LEVEL_COLORS, String(fields.level)) ? (fields.level as LogLevel) : undefined,
    message: [fields.message, ...shownFields(fields), errorText(fields.error)].filter(Boolean).join(" "),
  };
}

function parseNatsRecord(line: string): LogRecord | undefined {
  const record = parseBrokerLogLine(line);
  return record && { ...record, level: NATS_LEVELS[record.level] };
}

function shownFields(fields: Readonly<Record<string, unknown>>): string[] {
  return Object.entries(fields)
    .filter(([key, value]) => !OMITTED_FIELDS.has(key) && value !== undefined && value !== null)
    .slice(0, SHOWN_FIELDS_MAX)
    .map(
      ([key, value]) =>
        `${key}=${truncateText(typeof value === "string" ? value : JSON.stringify(value), FIELD_CHARACTERS_MAX)}`,
    );
}

/** Formats the `error` field of a log line. The message isn't truncated, but the stack is left out. */
function errorText(error: unknown): string {
  if (error === undefined || error === null) return "";
  return `error=${JSON.stringify((error as Partial<Error>).message ?? error)}`;
}

function timeOfDay(epochMs: number): string {
  const date = new Date(epochMs);
  const twoDigits = (value: number): string => String(value).padStart(2, "0");
  const hoursMinutesSeconds = [date.getHours(), date.getMinutes(), date.getSeconds()]
    .map(twoDigits)
    .join(":");
  return `${hoursMinutesSeconds}.${String(date.getMilliseconds()).padStart(3, "0")}`;
}
