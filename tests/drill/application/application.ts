import { QuorateClient, type ConnectOptions } from "@quorate/client";

import { clientPaths } from "../../harness/certificate-directory";
import { eventually } from "../../harness/eventually";
import type { Installation } from "../installation/installation";
import { EtcdInstance } from "./etcd-instance";
import { Instance } from "./instance";
import { KEYS } from "./keys";
import { Ledger } from "./ledger";
import { probeLibrary } from "./probe";
import { Progress, type ApplicationPart } from "./progress";
import { STABLE_MS } from "./waits";

/**
 * The time in which every part of the application must work again, after a fault or the operator's last step.
 * etcd's Go client needs 16 s to give up a frozen server, and a lock whose holder was cut off meanwhile is
 * free only after its TTL.
 */
export const WORKS_WITHIN_MS = 40_000;
export const USER = "app";

const INSTANCES = ["a", "b"];
const FIRST_PASSWORD = "first";
/**
 * The successes that a part needs before it counts as working again. The first may be that of a call which
 * was answered before the fault.
 */
const SUCCESSES_NEEDED = 2;

/** The application that runs through all events. It knows all addresses, and is never restarted. */
export class Application {
  readonly progress = new Progress();
  readonly ledger = new Ledger();
  readonly instances: Instance[] = [];
  readonly etcd: EtcdInstance;
  /** The application's current password. Each login fetches it, as it would from a secrets manager. */
  password = Promise.resolve(FIRST_PASSWORD);

  private constructor(private readonly installation: Installation) {
    const addresses = installation.names.map((name) => installation.addressOf(name));
    this.etcd = new EtcdInstance(
      addresses,
      installation.profile.certificateOf(USER),
      this.progress,
      this.ledger,
    );
  }

  /** Gives the application its user and role, and starts it. */
  static async start(installation: Installation): Promise<Application> {
    for (const line of [
      `role add ${USER}`,
      `role grant-permission ${USER} readwrite ${KEYS.all} --prefix`,
      `role grant-permission ${USER} readwrite quorate/users/${USER}/ --prefix`,
      `user add ${USER}:${FIRST_PASSWORD}`,
      `user grant-role ${USER} ${USER}`,
    ])
      await installation.command(installation.voters[0]!, ...line.split(" "));
    const application = new Application(installation);
    for (const name of INSTANCES) {
      const client = await application.connect();
      application.instances.push(new Instance(name, client, application.progress, application.ledger));
      probeLibrary(name, client, application.progress);
    }
    return application;
  }

  /** Opens a client with the application's current credentials, unless `overrides` has others. */
  connect(overrides: Partial<ConnectOptions> = {}): Promise<QuorateClient> {
    const { profile, cluster, natsUrls } = this.installation;
    return QuorateClient.connect({
      ...{ servers: natsUrls, cluster, name: USER, credentialsFile: profile.secretOf("client") },
      tls: clientPaths(profile.certificateOf(USER)),
      credentials: async () => ({ user: USER, password: await this.password }),
      ...overrides,
    });
  }

  /**
   * Waits until each part has succeeded again, and loses no more calls.
   *
   * @returns A finding for each part that has not done so in time.
   */
  async stalledParts(parts: readonly ApplicationPart[] = this.progress.parts): Promise<string[]> {
    const from = performance.now();
    const stalled = (): ApplicationPart[] =>
      parts.filter(
        ({ successes, lastFailedAt }) =>
          (successes.at(-SUCCESSES_NEEDED) ?? 0) < from || performance.now() - lastFailedAt < STABLE_MS,
      );
    await eventually(
      "the application to work",
      { withinMs: WORKS_WITHIN_MS },
      () => stalled().length === 0,
    ).catch(() => undefined);
    return stalled().map(({ name, lastError }) => `stalled: ${name} (last error: ${lastError || "none"})`);
  }
}
