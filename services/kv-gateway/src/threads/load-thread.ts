/* eslint-disable quorate/no-blocking-calls -- runs only at the start */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import type { Logger } from "@quorate/telemetry";

const threadSourceByName = new Map<string, string>();

/**
 * Reads the code of a thread, and returns a function that starts such a thread. The code is read once, at the
 * start of the process, because an upgrade may replace the installed files before the thread is first needed.
 */
export function loadThread(name: "password" | "audit", logger: Logger): () => Worker {
  // In a bundle, `__dirname` is the directory of the program.
  const source = threadSourceByName.getOrInsertComputed(name, () =>
    readFileSync(join(__dirname, "threads", `${name}-thread.js`), "utf8"),
  );
  return () => {
    const worker = new Worker(source, { eval: true, name });
    worker.unref();
    return worker.on("error", (error) =>
      logger.error(`the ${name} thread has failed, so the requests that waited for it have failed too`, {
        error,
      }),
    );
  };
}
