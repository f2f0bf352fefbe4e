import { spawn } from "node:child_process";
import { statSync } from "node:fs";

/**
 * Runs a program whose errors go to standard error.
 *
 * @returns Its output.
 * @throws {Error} It failed.
 */
export function run(program, args, options = {}) {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { stdio: ["ignore", "pipe", "inherit"], ...options });
    let output = "";
    child.stdout.setEncoding("utf8").on("data", (text) => (output += text));
    child.once("error", reject);
    child.once("close", (code, signal) => {
      if (code === 0) resolve(output);
      else reject(new Error(`${program} ${args[0]} failed (${signal ?? `exit code ${code}`}):\n${output}`));
    });
  });
}

/** Prints that a file of the release is complete. */
export function tell(path) {
  console.log(`${path}: ${(statSync(path).size / 1e6).toFixed(1)} MB`);
  return path;
}
