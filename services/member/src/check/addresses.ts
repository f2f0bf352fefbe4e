import { ensureAddressesFree, ListenError } from "@quorate/http-server";
import { failure, ok, parseListenUrl, socketPathOf, warning, type Finding } from "@quorate/options";
import { type PlannedAddress, type OpenAddress, memberCheckPlan } from "./check-plan";
import { findListeningProcess } from "./listener";
import type { MemberOptions } from "../options/member-options";

/**
 * Checks that the process can listen on each address.
 *
 * @param ownCommand A piece of text by which this member's command line is recognized. If a process with this
 *   text holds the address, the member is already running, and the finding is only a warning.
 */
export async function checkAddresses(
  plannedAddresses: readonly PlannedAddress[],
  ownCommand: string | undefined,
): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const { flag, url } of plannedAddresses) {
    const problem = await listenProblem(url);
    if (problem === undefined) findings.push(ok(flag, `${url} is free`));
    else if (problem === "EADDRINUSE") findings.push(addressInUseFinding(flag, url, ownCommand));
    else if (problem === "EADDRNOTAVAIL" || problem === "ENOTFOUND")
      findings.push(
        failure(flag, {
          text: `${url} is not an address of this machine (${problem})`,
          remedy: "Listen on one of its addresses or on 0.0.0.0, and advertise the address that others use.",
        }),
      );
    else
      findings.push(
        failure(flag, { text: `can't listen on ${url} (${problem})`, remedy: "Use another port." }),
      );
  }
  return findings;
}

function addressInUseFinding(flag: string, url: string, ownCommand: string | undefined): Finding {
  const listener =
    socketPathOf(url) === undefined ? findListeningProcess(parseListenUrl(url).port) : undefined;
  const owner = listener === undefined ? "another process" : `process ${listener.pid} (${listener.command})`;
  if (listener !== undefined && ownCommand !== undefined && listener.command.includes(ownCommand))
    return warning(flag, {
      text: `${url} is taken by ${owner}: this member runs already`,
      remedy: "If you expect that, ignore this warning.",
    });
  return failure(flag, {
    text: `${url} is taken by ${owner}`,
    remedy: "Stop that process, or use another port.",
  });
}

/**
 * Tries to listen on the address.
 *
 * @returns The code of the error, or `undefined`.
 */
async function listenProblem(url: string): Promise<string | undefined> {
  try {
    await ensureAddressesFree([url]);
    return undefined;
  } catch (error) {
    if (!(error instanceof ListenError)) throw error;
    const { code, message } = error.cause as NodeJS.ErrnoException;
    return code ?? message;
  }
}

/**
 * Warns about each address that is open to anyone who can reach it. Authentication may protect a client
 * address, but this check can't know that before the cluster runs.
 */
export function checkOpenAddresses(openAddresses: readonly OpenAddress[]): Finding[] {
  return openAddresses.map(({ flag, url, audience }) =>
    audience === "members"
      ? warning(flag, {
          text: `${url} is INSECURE: whoever reaches it can act as a member of the cluster`,
          remedy: "Require mTLS between members: --peer-trusted-ca-file and https://.",
        })
      : warning(flag, {
          text: `${url} is INSECURE unless authentication is on: whoever reaches it can read and write all keys`,
          remedy: "Require mTLS with --trusted-ca-file, or turn on authentication: etcdctl auth enable.",
        }),
  );
}

/** The member can't listen on an address of its options, usually because another process does. */
class OwnAddressError extends Error {
  override readonly name = "OwnAddressError";
  readonly code = "listen";
}

/**
 * Checks that the member can listen on all its addresses, before it starts anything. Otherwise its broker
 * could fail to listen, and the member would connect to another process's broker at that address.
 *
 * @throws {OwnAddressError} The message names each address that can't be used, with its flag.
 */
export async function checkOwnAddresses(options: MemberOptions): Promise<void> {
  const findings = await checkAddresses(memberCheckPlan(options).listenAddresses, undefined);
  const problems = findings.filter(({ state }) => state === "error");
  if (problems.length === 0) return;
  throw new OwnAddressError(
    problems.map(({ subject, text, remedy }) => `${subject}: ${text}. ${remedy}`).join(" "),
  );
}
