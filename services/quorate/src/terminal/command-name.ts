import { existsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { findProgram, searchedDirectories } from "@quorate/programs";
import { argToBytes } from "./arg-bytes";

export interface CommandEnvironment {
  readonly env: NodeJS.ProcessEnv;
  /** The root of the checkout or package, which contains the `services` directory. */
  readonly root: string;
}

/**
 * Returns the command by which the user runs this program, such as `quorate` or `npx quorate`. Hints use it,
 * so that they can be pasted into the shell.
 */
export function commandName(
  { env, root }: CommandEnvironment = { env: process.env, root: programRoot() },
): string {
  // npm sets these variables for `npx quorate` and `npm run quorate`.
  if (env.npm_command === "exec") return "npx quorate";
  // Only a source checkout contains this file. Released packages don't.
  const isCheckout = existsSync(join(root, "tsconfig.base.json"));
  if (!isCheckout) return "quorate";
  if (env.npm_lifecycle_event !== undefined) return "npm run -s quorate --";
  return findProgram("quorate", searchedDirectories(env.PATH)) === undefined ? "npx quorate" : "quorate";
}

/**
 * Returns the root of the checkout or package. The program's main file is three levels below the root, in
 * `services/quorate/bin` or `services/quorate/dist`.
 */
function programRoot(): string {
  return resolve(dirname(require.main?.filename ?? __filename), "../../..");
}

/** Converts the property name of a Commander option to its flag: `dataDir` becomes `--data-dir`. */
export function flagOf(name: string): string {
  return `--${name.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}

/** Quotes a value as one shell argument, for a command that the user can paste. */
export function shellQuote(value: string): string {
  if (/^[\w./@:+,=-]+$/.test(value)) return value;
  if (!/[\p{Cc}\p{Cf}\p{Cs}]/u.test(value)) return `'${value.replaceAll("'", String.raw`'\''`)}'`;
  // A terminal can't display control characters literally, so escape them within the shell's `$'…'` quotes.
  const escaped = Buffer.from(argToBytes(value))
    .toString("latin1")
    .replaceAll(/[^ -&(-[\]-~]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`);
  return `$'${escaped}'`;
}
