/* eslint-disable quorate/no-blocking-calls -- runs only in a command */
import { existsSync, readFileSync } from "node:fs";
import { ok, warning, type Finding } from "./finding";

/** Enough for the files of two databases, and for clients, which need a connection each. */
const FILES_MIN = 4096;

/** Checks how many files and connections a process may open. @param path Linux's list of limits. */
export function checkOpenFiles(path = "/proc/self/limits"): Finding {
  const given = existsSync(path)
    ? /^Max open files\s+(\S+)/m.exec(readFileSync(path, "utf8"))?.[1]
    : undefined;
  if (given === undefined) return ok("open files", "the limit is not known");
  if (given === "unlimited" || Number(given) >= FILES_MIN) return ok("open files", given);
  return warning("open files", {
    text: `only ${given} files and connections may be open, and each client needs one`,
    remedy: `Raise the limit: ulimit -n ${16 * FILES_MIN}, or LimitNOFILE= in the systemd unit.`,
  });
}
