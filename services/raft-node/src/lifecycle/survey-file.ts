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
const SURVEY_SCHEMA = z.object({
  statuses: z.array(z.base64()),
  writtenAt: z.number().optional(),
});

export interface RunningSurvey {
  /**
   * The status of the raft-node that was asked, followed by the statuses of all other members that it could
   * reach.
   */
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
  const { statuses, ...otherFields } = await survey();
  const encodedStatuses = statuses.map((status) => Buffer.from(encodeNodeStatus(status)).toString("base64"));
  await replaceFileAsync(
    join(nodeDir, RESPONSE_FILE),
    JSON.stringify({ ...otherFields, statuses: encodedStatuses }),
  );
  await rm(join(nodeDir, REQUEST_FILE), { force: true });
}

/**
 * Asks the raft-node that runs in `nodeDir` for its own status and the statuses of the other members.
 *
 * @returns `undefined` if the raft-node doesn't respond in time.
 */
export async function requestSurvey(nodeDir: string, withinMs: number): Promise<RunningSurvey | undefined> {
  const requestPath = join(nodeDir, REQUEST_FILE);
  const responsePath = join(nodeDir, RESPONSE_FILE);
  for (const path of [requestPath, responsePath]) await rm(path, { force: true });
  // "wx" refuses to follow a symbolic link. That matters because root may run this in another user's
  // directory.
  await writeFile(requestPath, "", { flag: "wx" });
  try {
    for (let waitedMs = 0; waitedMs < withinMs && (await existsAsync(requestPath)); waitedMs += POLL_MS)
      await pause(POLL_MS);
    if (!(await existsAsync(responsePath))) return undefined;
    const { statuses, ...otherFields } = SURVEY_SCHEMA.parse(
      JSON.parse(await readFile(responsePath, "utf8")),
    );
    return {
      ...otherFields,
      statuses: statuses.map((text) => decodeNodeStatus(Buffer.from(text, "base64"))),
    };
  } finally {
    for (const path of [requestPath, responsePath]) await rm(path, { force: true });
  }
}
