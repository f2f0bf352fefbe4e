import type { Prng } from "@quorate/base";

import type { TestNetwork } from "../faults/networks/test-network";
import type { Application } from "./application/application";
import type { Installation } from "./installation/installation";
import type { SingleFailure } from "./single-failure";

/** The cluster, the application and the network that an event acts on, and that its checks look at. */
export interface Scenario {
  readonly network: TestNetwork;
  readonly installation: Installation;
  readonly application: Application;
  readonly prng: Prng | undefined;
  readonly isMachineBusy: boolean;
  /** Set while an event is measured as a single failure. */
  readonly failure?: SingleFailure | undefined;
  /** The failed checks of the current event. */
  readonly findings: string[];
}

/**
 * Runs a check, and turns its exception into a finding.
 *
 * @returns Whether it has passed.
 */
export async function check(
  { findings }: Scenario,
  name: string,
  work: () => Promise<unknown>,
): Promise<boolean> {
  try {
    await work();
    return true;
  } catch (error) {
    const { message, cause } = error as Error;
    // `eventually` has the reason only in its cause, which the operator's waits repeat in their message.
    const reason = cause instanceof Error && !message.includes(cause.message) ? `: ${cause.message}` : "";
    findings.push(`${name}: ${message}${reason}`.trim().replaceAll("\n", " "));
    return false;
  }
}
