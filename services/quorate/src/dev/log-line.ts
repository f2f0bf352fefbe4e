import { styleText } from "node:util";
import { parseBrokerLogLine } from "@quorate/broker";
import { printable } from "@quorate/base";
import { truncateText } from "@quorate/inspection";

export interface LogLineOptions {
  readonly color: boolean;
  /** Column width of the process names. */
  readonly nameWidth: number;
}

type Level = keyof typeof COLORS;

interface LogRecord {
  /** Milliseconds since 1970; `undefined` if the line has no time. */
  readonly time: number | undefined;
  readonly level: Level | undefined;
  readonly message: string;
}

/** Fields that are shown in another form, or that are the same in every line of a process. */
const OMITTED_FIELDS = new Set(["level", "time", "message", "name", "service", "error"]);
const FIELDS_MAX = 6;
const FIELD_CHARACTERS_MAX = 60;
const COLORS = {
  trace: "gray",
  debug: "gray",
  info: "green",
  warn: "yellow",
  error: "red",
  fatal: "red",
} as const;
const NATS_LEVELS: Readonly<Record<string, Level>> = {
  INF: "info",
  WRN: "warn",
  ERR: "error",
  FTL: "fatal",
  DBG: "debug",
  TRC: "trace",
};

/**
 * Formats one line of a process's output for a terminal: time, name, level, message and a few fields. Reads
 * the formats of nats-server and of our logger. Other lines stay as they are.
 *
 * @returns `undefined` for lines that only the log file has: empty ones, and the broker's information.
 */
export function renderLogLine(name: string, line: string, options: LogLineOptions): string | undefined {
  if (line.trim() === "") return undefined;
  const fromBroker = natsRecord(line);
  if (fromBroker !== undefined && (fromBroker.level === "info" || fromBroker.level === "debug"))
    return undefined;
  const record = serviceRecord(line) ?? fromBroker ?? { time: undefined, level: undefined, message: line };
  const level = (record.level ?? "").padEnd(5);
  const coloredLevel =
    options.color && record.level !== undefined
      ? styleText(COLORS[record.level], level, { validateStream: false })
      : level;
  const time = record.time === undefined ? " ".repeat(12) : timeOfDay(record.time);
  return `${time} ${name.padEnd(options.nameWidth)} ${coloredLevel} ${printable(record.message)}`;
}

function serviceRecord(line: string): LogRecord | undefined {
  if (!line.startsWith("{")) return undefined;
  let fields: Record<string, unknown>;
  try {
    fields = JSON.parse(line) as Record<string, unknown>;
  } catch {
    return undefined;
  }
  return {
    time: Date.parse(String(fields.time)) || undefined,
    level: Object.hasOwn(COLORS, String(fields.level)) ? (fields.level as Level) : undefined,
    message: [fields.message, ...shownFields(fields), errorText(fields.error)].filter(Boolean).join(" "),
  };
}

function natsRecord(line: string): LogRecord | undefined {
  const record = parseBrokerLogLine(line);
  return record && { ...record, level: NATS_LEVELS[record.level] };
}

function shownFields(fields: Readonly<Record<string, unknown>>): string[] {
  return Object.entries(fields)
    .filter(([key, value]) => !OMITTED_FIELDS.has(key) && value !== undefined && value !== null)
    .slice(0, FIELDS_MAX)
    .map(
      ([key, value]) =>
        `${key}=${truncateText(typeof value === "string" ? value : JSON.stringify(value), FIELD_CHARACTERS_MAX)}`,
    );
}

/** An error is shown in full, but without its stack. */
function errorText(error: unknown): string {
  if (error === undefined || error === null) return "";
  return `error=${JSON.stringify((error as Partial<Error>).message ?? error)}`;
}

function timeOfDay(time: number): string {
  const date = new Date(time);
  const twoDigits = (value: number): string => String(value).padStart(2, "0");
  const clock = [date.getHours(), date.getMinutes(), date.getSeconds()].map(twoDigits).join(":");
  return `${clock}.${String(date.getMilliseconds()).padStart(3, "0")}`;
}
