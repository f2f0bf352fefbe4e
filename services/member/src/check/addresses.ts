import { ensureFree, ListenError, parseListenUrl, socketPathOf } from "@quorate/service";
import type { PlannedAddress } from "./check-plan";
import { failure, ok, warning, type Finding } from "./finding";
import { listenerOf } from "./listener";

/**
 * Checks that the process can listen on each address.
 *
 * @param own Text in the command line of this member. If such a process uses the address, the member runs already, which is only a warning.
 */
export async function checkAddresses(
  planned: readonly PlannedAddress[],
  own: string | undefined,
): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const { flag, url } of planned) {
    const problem = await listenProblem(url);
    if (problem === undefined) findings.push(ok(flag, `${url} is free`));
    else if (problem === "EADDRINUSE") findings.push(taken(flag, url, own));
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

function taken(flag: string, url: string, own: string | undefined): Finding {
  const listener = socketPathOf(url) === undefined ? listenerOf(parseListenUrl(url).port) : undefined;
  const owner = listener === undefined ? "another process" : `process ${listener.pid} (${listener.command})`;
  if (listener !== undefined && own !== undefined && listener.command.includes(own))
    return warning(flag, {
      text: `${url} is taken by ${owner}: this member runs already`,
      remedy: "If you expect that, ignore this warning.",
    });
  return failure(flag, {
    text: `${url} is taken by ${owner}`,
    remedy: "Stop that process, or use another port.",
  });
}

/** Tries to listen on the address. @returns The code of the error, or `undefined`. */
async function listenProblem(url: string): Promise<string | undefined> {
  try {
    await ensureFree([url]);
    return undefined;
  } catch (error) {
    if (!(error instanceof ListenError)) throw error;
    const { code, message } = error.cause as NodeJS.ErrnoException;
    return code ?? message;
  }
}
