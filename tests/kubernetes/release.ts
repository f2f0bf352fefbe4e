import { join } from "node:path";

import { etcdMethods } from "../harness/etcd-client";
import { grpcTls } from "../harness/grpc-tls";
import { repositoryRoot } from "../harness/repository";
import { TestAuthority } from "../harness/test-authority";
import { create, volume } from "./add-ons";
import { isReady, type Pod } from "./kubernetes";
import { CHART_MANUAL } from "./manual";
import type { Scene } from "./scenario";
import { shell, until } from "./shell";

export const NAME = "store-quorate";
const VOLUMES = 12;

/** The chart in one namespace, with TLS and encrypted backups. */
export class Release {
  readonly #authority = new TestAuthority("store");

  constructor(
    private readonly scene: Scene,
    private readonly topology: string,
    readonly namespace: string,
  ) {}

  /**
   * Makes the namespace, with the Secrets and volumes that an operator provides. All releases share one
   * directory of backups.
   */
  async prepare(): Promise<void> {
    const { namespace } = this;
    const { directory } = this.scene.cluster;
    await shell(
      `kubectl create namespace ${namespace}; kubectl label namespace ${namespace} pod-security.kubernetes.io/enforce=restricted`,
    );
    const secret = (name: string, ...hosts: string[]): object => {
      const { cert, key } = this.#authority.issue({ hosts: hosts.map((host) => `${host}.${namespace}.svc`) });
      const stringData = { "tls.crt": cert, "tls.key": key, "ca.crt": this.#authority.pair.cert };
      return { apiVersion: "v1", kind: "Secret", metadata: { name }, stringData };
    };
    const disks = Array.from({ length: VOLUMES }, (_, at) => `${namespace}-${at}`);
    const claim = { accessModes: ["ReadWriteMany"], resources: { requests: { storage: "1Gi" } } };
    await create(
      namespace,
      secret("store-client", NAME, `*.${NAME}-peers`),
      secret("store-peer", `*.${NAME}-peers`),
      secret("store-brokers", `*.${NAME}-brokers`),
      ...disks.map((name) => volume(name, join(directory, "volumes", name), "ReadWriteOnce")),
      volume(`${namespace}-backups`, join(directory, "backups"), "ReadWriteMany"),
      { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "backups" }, spec: claim },
    );
    await this.kubectl(`create secret generic store-key --from-literal key=${"5a".repeat(32)}`);
    await shell(`ln -sfn ${repositoryRoot}/infra ${directory}/infra`);
  }

  /** Runs commands of the README, in this release's namespace. */
  follow(lines: string): Promise<string> {
    return shell(`cd ${this.scene.cluster.directory}; PATH=${repositoryRoot}/services/quorate/bin:$PATH
      ${lines.replaceAll(/(-n|--namespace) store\b/g, `$1 ${this.namespace}`)}`);
  }

  async install(values: string): Promise<void> {
    const words = this.topology === "stacked" ? "--create-namespace" : "broker-config";
    // Two small machines hold all pods, and have no image of NATS.
    await this.follow(`${CHART_MANUAL.quote(words, { "REGISTRY/": "" })} --set brokers.image=quorate:0.5.0 \\
      --set members.antiAffinity=preferred --set={brokers,gateways,fanouts}.resources.requests.cpu=50m \\
      --set backups.enabled=true,backups.encryptionSecret=store-key --set '${values}'`);
    await this.connect();
  }

  /** Removes the release with its data, and keeps its values for `restore`. */
  async remove(): Promise<void> {
    await this.follow(CHART_MANUAL.quote("helm uninstall"));
  }

  async restore(backup: string, flags = ""): Promise<void> {
    // The agents have gone on after that backup.
    const giveUp = `--set backups.ignoreUntil=${new Date().toISOString()}`;
    await this.follow(`${CHART_MANUAL.quote("backups.restore=ID", { ID: backup })} ${giveUp} ${flags}`);
    await this.connect();
  }

  /** Lets the scene write through the Service. */
  async connect(): Promise<void> {
    const address = await this.kubectl(`get service ${NAME} -o jsonpath={.spec.clusterIP}`);
    const { cert, key } = this.#authority.issue();
    // The tests don't use the cluster's name server.
    this.scene.connect(
      [address, address],
      grpcTls({ ca: this.#authority.pair.cert, key, cert }, { checkServerIdentity: () => undefined }),
    );
  }

  upgrade(values: string, flags = ""): Promise<string> {
    return this.follow(
      `${CHART_MANUAL.quote("members.replicas=5", { "members.replicas=5": values })} ${flags}`,
    );
  }

  kubectl(words: string): Promise<string> {
    return shell(`kubectl -n ${this.namespace} ${words}`);
  }

  /** Runs a command of `quorate` in the first member's pod. */
  quorate(words: string): Promise<string> {
    const directory = this.topology === "stacked" ? "--data-dir /data/quorate" : "";
    return this.kubectl(`exec ${NAME}-0 -c member -- quorate ${words} ${directory}`);
  }

  pods(component?: string): Promise<Pod[]> {
    return this.scene.cluster.pods(this.namespace, component && `app.kubernetes.io/component=${component}`);
  }

  /** The members in the order of their names, with their ids in decimal. */
  async members(): Promise<{ name: string; id: string; isLearner: boolean }[]> {
    const { members } = await this.scene.call((client) => client.call(etcdMethods.memberList, {}));
    return members
      .map(({ name, ID, isLearner }) => ({ name: name!, id: ID!.toString(), isLearner: isLearner === true }))
      .sort((one, other) => one.name.localeCompare(other.name));
  }

  /**
   * Waits until the update is over, and `count` pods are the voters. No container may have restarted.
   *
   * @returns Their ids.
   */
  async untilSettled(count: number): Promise<string[]> {
    await this.kubectl(`rollout status statefulset/${NAME} --timeout 8m`);
    const ids = await until(`${count} voters, and only ready pods`, async () => {
      const members = await this.members();
      const pods = await this.pods("member");
      const areVoters = members.length === count && members.every(({ isLearner }) => !isLearner);
      return (
        areVoters &&
        pods.length === count &&
        (await this.pods()).every(isReady) &&
        members.map(({ id }) => id)
      );
    });
    const containers = (await this.pods()).flatMap(({ status }) => status.containerStatuses ?? []);
    expect(containers.filter(({ restartCount }) => restartCount > 0)).toEqual([]);
    return ids;
  }
}
