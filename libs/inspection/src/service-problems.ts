import type { Problem } from "./advice";
import { durationText, formatUtcMinute } from "./amounts";
import type { BrokerFacts, OwnedCredential, ServiceOverview } from "./processes";

/**
 * Returns a warning for each service that runs as a separate process and has vanished without a graceful
 * shutdown. Services inside a member are covered by the warning about that member.
 */
export function serviceProblems(services: readonly ServiceOverview[], nowMs: number): Problem[] {
  return services.flatMap(({ kind, name, address, silentSince, isSeparate }) => {
    if (silentSince === undefined || isSeparate !== true) return [];
    const isNoneOfKindRunning = services.every(
      (other) => other.kind !== kind || other.silentSince !== undefined,
    );
    const noBackupsHint =
      kind === "backup agent" && isNoneOfKindRunning ? ", and no other agent makes backups" : "";
    return {
      subject: `${kind} ${name}`,
      state: "warning",
      text: `it is down or cut off from the brokers: last seen ${durationText((nowMs - silentSince) / 1000)} ago at ${address}${noBackupsHint}`,
      remedy: `See its log, and start it again. If a new ${kind} replaces it, this warning ends within ten minutes, and otherwise after a day.`,
    };
  });
}

/**
 * Describes a gateway that has lost its broker connection.
 *
 * @param broker The lost broker, or `undefined` if the user may not see the brokers.
 */
export function lostBrokerProblem(broker: BrokerFacts | undefined, hasLeader: boolean): Problem {
  return {
    subject: "broker",
    state: hasLeader ? "warning" : "error",
    text: `this gateway has lost its connection to the broker${broker ? ` ${broker.name} at ${broker.address}` : ""}`,
    remedy: `Start the broker, or repair the network to it.${hasLeader ? "" : " The members may well be running: the gateway can't tell until it has a broker."}`,
  };
}

/** Says when a credential expires. */
export function expiryText({ source, expiresAt }: OwnedCredential, nowMs: number): string {
  const credentialKind =
    { "--broker-credentials": "user JWT", "--broker-cert-file": "certificate" }[source] ?? "access key";
  const expiryPhrase =
    expiresAt <= nowMs ? "has expired" : `expires in ${durationText((expiresAt - nowMs) / 1000)}`;
  return `the ${credentialKind} of ${source} ${expiryPhrase}`;
}

export function credentialProblem(credential: OwnedCredential, nowMs: number): Problem | undefined {
  const { owner, path, expiresAt, renewBy } = credential;
  if (nowMs < renewBy) return undefined;
  const consequenceText = `from ${formatUtcMinute(expiresAt)} on, it is refused`;
  return {
    subject: owner,
    state: expiresAt <= nowMs ? "error" : "warning",
    text: expiryText(credential, nowMs),
    remedy:
      path === undefined
        ? `Check the profile, token file or service that should renew it: ${consequenceText}.`
        : `Renew ${path}: ${consequenceText}. Replaced files are read without a restart.`,
  };
}
