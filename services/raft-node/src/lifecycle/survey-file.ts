/**
 * Lets `quorate recover` ask a running raft-node about itself and the other members, through two files in its
 * directory.
 *
 * Asking over the brokers would need their addresses and a login with the permissions of a raft-node, which
 * differ in every topology. The raft-node has both, and whoever may write to its directory owns its data
 * anyway.
 */
import { access, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { pause } from "@quorate/base";
import { replaceFileAsync } from "@quorate/files";
import { decodeNodeStatus, encodeNodeStatus, type NodeStatus } from "@quorate/wire";
import * as z from "zod";

const REQUEST_FILE = "survey.ask";
const RESPONSE_FILE = "survey.json";
const POLL_MS = 100;
const SURVEY = z.object({
  statuses: z.array(z.base64()),
  writtenAt: z.number().optional(),
});

export interface RunningSurvey {
  /** The status of the queried member first, and then those of all members that answer it. */
  readonly statuses: readonly NodeStatus[];
  /** When the member's newest revision was written. */
  readonly writtenAt?: number | undefined;
}

/** Checks whether a path exists. It is asynchronous, so that a hanging disk doesn't block the thread. */
export function existsAsync(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}

export async function respondToSurvey(nodeDir: string, survey: () => Promise<RunningSurvey>): Promise<void> {
  if (!(await existsAsync(join(nodeDir, REQUEST_FILE)))) return;
  const { statuses, ...rest } = await survey();
  const encoded = statuses.map((status) => Buffer.from(encodeNodeStatus(status)).toString("base64"));
  await replaceFileAsync(join(nodeDir, RESPONSE_FILE), JSON.stringify({ ...rest, statuses: encoded }));
  await rm(join(nodeDir, REQUEST_FILE), { force: true });
}

/**
 * Asks the raft-node that runs in `nodeDir` for a survey.
 *
 * @returns `undefined` if it doesn't respond in time.
 */
export async function requestSurvey(nodeDir: string, withinMs: number): Promise<RunningSurvey | undefined> {
  const requestPath = join(nodeDir, REQUEST_FILE);
  const responsePath = join(nodeDir, RESPONSE_FILE);
  for (const path of [requestPath, responsePath]) await rm(path, { force: true });
  // Root may run this in a directory of another user, and must not follow a symbolic link.
  await writeFile(requestPath, "", { flag: "wx" });
  try {
    for (let ms = 0; ms < withinMs && (await existsAsync(requestPath)); ms += POLL_MS) await pause(POLL_MS);
    if (!(await existsAsync(responsePath))) return undefined;
    const { statuses, ...rest } = SURVEY.parse(JSON.parse(await readFile(responsePath, "utf8")));
    return { ...rest, statuses: statuses.map((text) => decodeNodeStatus(Buffer.from(text, "base64"))) };
  } finally {
    for (const path of [requestPath, responsePath]) await rm(path, { force: true });
  }
}
