import { rm } from "node:fs/promises";

import { buildResult, isTemporary, notedTimes, releaseDirectory } from "./release-files";

/** Runs once after all specs here, also after failures. */
export default async function tearDown(): Promise<void> {
  // A build may still write to the directory if its specs were not run.
  if (isTemporary()) await buildResult();
  process.stderr.write(`\nInstalled and used:\n${notedTimes()}\n`);
  if (isTemporary()) await rm(releaseDirectory(), { recursive: true, force: true });
}
