import { rmSync } from "node:fs";
import { join } from "node:path";
import { hexId, parseHexId, pause, messageOf } from "@quorate/base";
import { QuorateClient, QuorateError, type Credentials, type Member } from "@quorate/client";
import { CommandError } from "../terminal/command-error";
import { readTopology, writeTopology } from "./data-directory";
import { devClusterCommand } from "../connection/hints";
import { nextMemberName, currentMembers, withMember, withoutMember } from "./topology";

export interface MemberChangeOptions {
  readonly cluster: string;
  readonly natsUrl: string;
  readonly dataDir: string;
  /** The login of the user who changes the membership, if authentication is on. */
  readonly credentials: Credentials | undefined;
}

const CATCH_UP_TIMEOUT_MS = 60_000;
const RETRY_DELAY_MS = 200;

/**
 * Adds a member to a running cluster. The member starts as a learner, and is promoted once it has caught up.
 *
 * @param startNewProcesses Starts the processes that are listed in `topology.json` but aren't running yet.
 * @returns The text to print.
 * @throws {CommandError} The member was added, but doesn't start or can't be promoted.
 * @throws {QuorateError} The cluster refused the change.
 */
export async function addMember(
  options: MemberChangeOptions,
  staysLearner: boolean,
  startNewProcesses: () => void,
): Promise<string> {
  const { dataDir } = options;
  await using client = await connect(options);
  const name = nextMemberName(readTopology(dataDir));
  const { member } = await client.membership.add({ peerUrls: [`http://${name}:2380`], isLearner: true });
  writeTopology(dataDir, withMember(readTopology(dataDir), { name, memberId: hexId(member.id) }));
  startNewProcesses();
  await waitUntilMemberStarted(client, name, member.id);
  if (staysLearner)
    return `Added ${name}, a learner: \`${devClusterCommand(dataDir, `member promote ${hexId(member.id)}`)}\` lets it vote.`;
  await promote(client, name, member.id, dataDir);
  return `Added ${name}, which has caught up and votes.`;
}

/**
 * Removes a member from a running cluster, and deletes its data. Its id is never used again.
 *
 * @param stopProcess Stops the member's process.
 * @returns The text to print.
 * @throws {CommandError} There is no such member.
 * @throws {QuorateError} The cluster refused the change.
 */
export async function removeMember(
  options: MemberChangeOptions,
  name: string,
  stopProcess: () => Promise<void>,
): Promise<string> {
  const { dataDir } = options;
  const members = currentMembers(readTopology(dataDir));
  const member = members.find((candidate) => candidate.name === name);
  if (member === undefined) {
    const names = members.map((candidate) => candidate.name).join(", ");
    throw new CommandError(`There is no member "${name}" here. Choose from ${names}.`);
  }
  await using client = await connect(options);
  // A member that has rejoined after losing its data (auto-heal) has a new id, and is listed under both ids
  // while it rejoins. So match by name too.
  const id = parseHexId(member.memberId);
  const matchingMembers = (await client.members()).filter(
    (listedMember) => listedMember.id === id || listedMember.name === name,
  );
  for (const matchingMember of matchingMembers) await client.membership.remove(matchingMember.id);
  writeTopology(dataDir, withoutMember(readTopology(dataDir), name));
  await stopProcess();
  rmSync(join(dataDir, name), { recursive: true, force: true });
  return `Removed ${name} and deleted its data.`;
}

/**
 * Waits until the new member's name appears in the member list. A new member publishes its name once it has
 * received the Raft log.
 */
async function waitUntilMemberStarted(client: QuorateClient, name: string, id: bigint): Promise<void> {
  const deadline = performance.now() + CATCH_UP_TIMEOUT_MS;
  while (!(await hasMatchingMember(client, id, (member) => member.name !== ""))) {
    if (performance.now() > deadline)
      throw new CommandError(`${name} was added, but does not start. See its log.`);
    await pause(RETRY_DELAY_MS);
  }
}

/**
 * Promotes the learner, with retries. The cluster refuses the promotion until the learner has caught up, and
 * while another membership change is in progress.
 */
async function promote(client: QuorateClient, name: string, id: bigint, dataDir: string): Promise<void> {
  const deadline = performance.now() + CATCH_UP_TIMEOUT_MS;
  for (;;) {
    try {
      await client.membership.promote(id);
      return;
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      // An earlier attempt may have succeeded although its response was lost.
      if (await hasMatchingMember(client, id, (member) => !member.isLearner)) return;
      if (performance.now() > deadline) {
        const retryCommand = `\`${devClusterCommand(dataDir, `member promote ${hexId(id)}`)}\``;
        throw new CommandError(
          `${name} runs, but is still a learner (${messageOf(error)}). Try ${retryCommand}.`,
        );
      }
    }
    await pause(RETRY_DELAY_MS);
  }
}

async function hasMatchingMember(
  client: QuorateClient,
  id: bigint,
  matches: (member: Member) => boolean,
): Promise<boolean> {
  try {
    return (await client.members()).some((member) => member.id === id && matches(member));
  } catch {
    return false; // the caller retries
  }
}

function connect({ natsUrl, cluster, credentials }: MemberChangeOptions): Promise<QuorateClient> {
  const loginOptions = credentials === undefined ? {} : { credentials };
  return QuorateClient.connect({ servers: natsUrl, cluster, name: "quorate-dev", ...loginOptions });
}
