import { randomUUID } from "node:crypto";
import { copyFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import type { ConnectOptions } from "@quorate/client";

import { clientPaths } from "../harness/certificate-directory";
import { authMethods } from "../harness/etcd-client";
import { eventually } from "../harness/eventually";
import { USER, WORKS_WITHIN_MS } from "./application/application";
import { KEYS } from "./application/keys";
import { check, type Scenario } from "./scenario";

/** The manual tells the operator to wait so long after each step of replacing a CA. */
const CERTIFICATE_STEP_MS = 2000;

export async function rotateCertificates(scenario: Scenario): Promise<void> {
  const { installation, application } = scenario;
  const { profile } = installation;
  const { certFile, keyFile } = profile.certificates.copyFor(USER).paths;
  for (const [command, ...flags] of [["renew-ca"], ["renew"], ["renew-ca", "--finish"]]) {
    await profile.certificates.certs(command!, ...flags);
    installation.reloadCertificates();
    await application.etcd.reloadCertificate();
    await pause(CERTIFICATE_STEP_MS);
  }
  await checkReplaced(scenario, { tls: { ...clientPaths(profile.certificateOf(USER)), certFile, keyFile } });
  // Open connections never look at the new files. This makes every process open new ones.
  await installation.rollingRestart(installation.brokers);
}

export async function rotatePasswords(scenario: Scenario): Promise<void> {
  const { installation, application } = scenario;
  const machine = installation.voters[0]!;
  const old = await application.password;
  const change = async (name: string): Promise<string> => {
    const password = randomUUID();
    await installation.operator.client(machine.name).call(authMethods.changePassword, { name, password });
    return password;
  };
  await change("root");
  application.password = change(USER);
  await application.password;
  await installation.command(machine, "auth", "replace-token-key");
  await checkReplaced(scenario, { credentials: { user: USER, password: old } });
}

export async function rotateNatsSecrets(scenario: Scenario): Promise<void> {
  const { installation } = scenario;
  const credentialsFile = installation.profile.path("old.nkey");
  copyFileSync(installation.profile.secretOf("client"), credentialsFile);
  await installation.rotateSecrets();
  await checkReplaced(scenario, { credentialsFile });
}

/**
 * Checks at each broker that a new client gets in with the present credentials, and not with the old ones.
 */
async function checkReplaced(scenario: Scenario, oldCredentials: Partial<ConnectOptions>): Promise<void> {
  const read = async (options: Partial<ConnectOptions>): Promise<true> => {
    await using client = await scenario.application.connect(options);
    await client.get(KEYS.count);
    return true;
  };
  await check(scenario, "access", async () => {
    for (const servers of scenario.installation.natsUrls) {
      await eventually(
        `${servers} to admit the new credentials`,
        { withinMs: WORKS_WITHIN_MS, everyMs: 500 },
        () => read({ servers }),
      );
      if (await read({ servers, ...oldCredentials }).catch(() => false))
        throw new Error(`${servers} admits the old credentials`);
    }
  });
}
