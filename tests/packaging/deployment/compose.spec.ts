import { existsSync } from "node:fs";
import { join } from "node:path";
import { InformationRequest, type Environment } from "@quorate/options";
import { parseAgentOptions } from "../../../services/backup-agent/src/options";
import { parseGatewayOptions } from "../../../services/kv-gateway/src/options";
import { parseMemberOptions } from "../../../services/member/src/options/member-options";
import { parseNodeOptions } from "../../../services/raft-node/src/options";
import { parseFanoutOptions } from "../../../services/watch-fanout/src/options";
import { COMPOSE_DIRECTORY, readComposeFile, type ComposeService } from "./compose-file";

type Parse = (argv: readonly string[], env: Environment) => unknown;

/** The option parsers of the programs in the image, by the beginning of the command. */
const PROGRAMS: Readonly<Record<string, Parse>> = {
  "quorate member": parseMemberOptions,
  "quorate raft-node": parseNodeOptions,
  "quorate kv-gateway": parseGatewayOptions,
  "quorate watch-fanout": parseFanoutOptions,
  "quorate backup-agent": parseAgentOptions,
};

function programOf({ command }: ComposeService): { parse: Parse; flags: readonly string[] } | undefined {
  const words = command.findIndex((word) => word.startsWith("-"));
  const parse = PROGRAMS[command.slice(0, words).join(" ")];
  return parse && { parse, flags: command.slice(words) };
}

function helpOf(parse: Parse): string {
  try {
    parse(["--help"], {});
  } catch (error) {
    if (error instanceof InformationRequest) return error.text;
  }
  throw new Error("no help");
}

const stacked = readComposeFile("stacked.yaml");
const external = readComposeFile("external.yaml");
const observability = readComposeFile("observability.yaml");
const ours = [stacked, external].flatMap(({ services }) =>
  Object.entries(services).filter(([, service]) => service.image === "quorate:local"),
);
const everything = [stacked, external, observability].flatMap(({ services }) => Object.entries(services));

describe("compose files", () => {
  it("have the services of both topologies", () => {
    const count = (pattern: RegExp): number =>
      Object.keys(external.services).filter((name) => pattern.test(name)).length;
    expect(Object.keys(stacked.services)).toEqual(["m1", "m2", "m3"]);
    expect([/^b\d$/, /^n\d$/, /^gateway\d$/, /^fanout\d$/, /^backups\d$/].map(count)).toEqual([
      3, 5, 2, 2, 1,
    ]);
  });

  it.each(ours)("starts %s with options that its program accepts without a warning", (name, service) => {
    const { parse, flags } = programOf(service)!;
    const parsed = parse(flags, service.environment ?? {});
    expect(parsed).toMatchObject(
      "warnings" in (parsed as object) ? { options: { name }, warnings: [] } : { name },
    );
  });

  it.each(ours)("gives %s only variables that its program knows", (_, service) => {
    const help = helpOf(programOf(service)!.parse);
    const unknown = Object.keys(service.environment ?? {}).filter(
      (variable) =>
        !/^OTEL_|^QUORATE_HEALTH_URL$/.test(variable) && !new RegExp(`\\b${variable}\\b`).test(help),
    );
    expect(unknown).toEqual([]);
  });

  it("names the same initial members to all members, with their ports", () => {
    for (const [name, { command, environment }] of Object.entries(stacked.services)) {
      const initialMember = `${name}=http://${name}:2380`;
      expect(environment?.["QUORATE_INITIAL_CLUSTER"]?.split(",")).toContain(initialMember);
      expect(environment?.["QUORATE_LISTEN_PEER_URLS"]).toBe("http://0.0.0.0:2380");
      expect(command).toContain(`--advertise-client-urls=http://${name}:2379`);
    }
    const nodes = Object.entries(external.services).filter(([, { command }]) => command[1] === "raft-node");
    const initialMembers = nodes.map(([name]) => name);
    for (const [, { environment }] of nodes)
      expect(environment?.["QUORATE_INITIAL_CLUSTER"]).toBe(initialMembers.join());
  });

  it.each(["m1", "m2"])("makes %s of the stacked file one of two initial members with a witness", (name) => {
    const { services, volumes } = readComposeFile("witness.yaml");
    const [base, own] = [stacked.services[name]!, services[name]!];
    expect(own).toMatchObject({
      extends: { file: "stacked.yaml", service: name },
      volumes: ["witness:/witness"],
    });
    expect(Object.keys(volumes!)).toEqual(["m1", "m2", "witness"]);
    expect(
      parseMemberOptions(programOf(base)!.flags, { ...base.environment, ...own.environment }),
    ).toMatchObject({
      options: { name, witness: "file:///witness", initialCluster: "m1=http://m1:2380,m2=http://m2:2380" },
      warnings: [],
    });
  });

  it("connects the services of the external topology to every broker", () => {
    const brokers = Object.keys(external.services).filter((name) => /^b\d$/.test(name));
    for (const name of brokers) {
      const { command } = external.services[name]!;
      expect(command).toContain(`--name=${name}`);
      expect(command).toContain("--port=4222");
      const [directory] = external.services[name]!.volumes![0]!.split(":");
      expect(command).toContain("--config=/etc/nats/broker.conf");
      expect(existsSync(join(COMPOSE_DIRECTORY, directory!, "broker.conf"))).toBe(true);
      expect(command).toContain(`--routes=${brokers.map((broker) => `nats://${broker}:6222`).join()}`);
    }
    for (const { environment, networks, depends_on: after } of Object.values(external.services).filter(
      programOf,
    )) {
      expect(environment?.["QUORATE_NATS_URL"]).toBe(brokers.map((name) => `nats://${name}:4222`).join());
      expect(networks).toContain("brokers");
      expect(after).toEqual(brokers);
    }
  });

  it("gives each gateway a member that advertises it to clients", () => {
    for (const [name, { command }] of Object.entries(external.services)) {
      if (command[1] !== "kv-gateway") continue;
      const home = command.find((flag) => flag.startsWith("--home-member="))?.split("=")[1];
      const member = Object.values(external.services).find((service) =>
        service.command.includes(`--name=${home}`),
      );
      expect(member?.command).toContain(`--advertise-client-urls=http://${name}:2379`);
    }
  });

  it("shows each raft-node the agent's target", () => {
    const { command, volumes } = external.services["backups1"]!;
    expect([command.includes("--target=/data/backups"), volumes]).toEqual([true, ["backups1:/data"]]);
    for (const node of Object.values(external.services).filter((one) => one.command[1] === "raft-node")) {
      expect(node.environment?.["QUORATE_BACKUP_TARGET"]).toBe("/agent/backups");
      expect(node.volumes).toContain("backups1:/agent:ro");
    }
  });

  it("checks the health of all services at their ports", () => {
    for (const [, { command, environment }] of ours) {
      const asked = new URL(environment?.["QUORATE_HEALTH_URL"] ?? "http://127.0.0.1:2379/readyz");
      const words = [...command, ...Object.values(environment ?? {})];
      expect(words.some((word) => word.endsWith(`http://0.0.0.0:${asked.port}`))).toBe(true);
    }
  });

  it("publishes each port once, and by default only to this machine", () => {
    for (const file of [
      { ...stacked.services, ...observability.services },
      { ...external.services, ...observability.services },
    ]) {
      const published = Object.values(file).flatMap(({ ports }) => ports ?? []);
      expect(published.filter((port) => !port.startsWith("127.0.0.1:"))).toEqual([]);
      const hostPorts = published.map((port) => port.split(":")[1]);
      expect(new Set(hostPorts).size).toBe(hostPorts.length);
    }
  });

  it("keeps data in separate volumes, and mounts only existing files", () => {
    const named: string[] = [];
    for (const [, { volumes }] of everything) {
      for (const [source = "", , mode] of (volumes ?? []).map((volume) => volume.split(":"))) {
        if (source.startsWith(".")) expect(existsSync(join(COMPOSE_DIRECTORY, source))).toBe(true);
        else if (mode !== "ro") named.push(source);
      }
    }
    expect(new Set(named).size).toBe(named.length);
    for (const file of [stacked, external, observability])
      expect(named).toEqual(expect.arrayContaining(Object.keys(file.volumes ?? {})));
    const lasting = ours.filter(([, { command }]) =>
      ["member", "raft-node", "backup-agent"].includes(command[1]!),
    );
    expect(lasting.length).toBe(Object.keys({ ...stacked.volumes, ...external.volumes }).length);
  });

  it("declares all networks, and runs monitoring on one that both topologies have", () => {
    for (const file of [stacked, external, observability]) {
      const used = Object.values(file.services).flatMap(({ networks }) => networks);
      expect([...new Set(used)].sort()).toEqual(Object.keys(file.networks ?? {}).sort());
    }
    for (const topology of [stacked, external]) expect(topology.networks).toHaveProperty("quorate");
  });

  it("restarts services with the machine, and gives them time to stop", () => {
    for (const [, { restart }] of everything) expect(restart).toBe("unless-stopped");
    // The gateway's requests, the transfer of the leadership and the broker need about 8 s at most.
    for (const [, service] of ours) expect(Number.parseInt(service.stop_grace_period!)).toBeGreaterThan(15);
  });

  it("uses different names of services and volumes in the two topologies", () => {
    const names = (file: typeof stacked): string[] => Object.keys({ ...file.services, ...file.volumes });
    expect(names(stacked).filter((name) => names(external).includes(name))).toEqual([]);
  });
});
