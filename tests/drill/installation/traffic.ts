// Finds the processes that carry traffic, so that a fault doesn't hit one that nobody uses. It needs separate
// brokers, with their monitoring endpoint.
import { setTimeout as pause } from "node:timers/promises";

import type { Installation } from "./installation";
import type { Service, Unit } from "./unit";

const SAMPLE_MS = 1000;

/** A connection of a service to a broker, and the messages that the service has sent on it. */
interface Link {
  readonly id: string;
  readonly unit: Unit;
  readonly broker: Unit;
  readonly sent: number;
}

interface Connections {
  readonly connections: readonly {
    readonly cid: number;
    readonly ip: string;
    readonly name?: string;
    readonly in_msgs: number;
  }[];
}

/**
 * Returns the connection on which a process of this service sends the most messages now. The leader sends
 * more than other raft-nodes.
 */
export async function busiestLink(installation: Installation, service: Service): Promise<Link> {
  const before = new Map((await linksOf(installation, service)).map(({ id, sent }) => [id, sent]));
  await pause(SAMPLE_MS);
  const [busiest] = (await linksOf(installation, service))
    .map((link) => ({ ...link, sent: link.sent - (before.get(link.id) ?? 0) }))
    .sort((a, b) => b.sent - a.sent);
  if (busiest === undefined || busiest.sent === 0) throw new Error(`No ${service} sends any messages`);
  return busiest;
}

async function linksOf(installation: Installation, service: Service): Promise<Link[]> {
  const links: Link[] = [];
  for (const broker of installation.brokers) {
    const { connections } = JSON.parse(await broker.fetchMonitoring("connz")) as Connections;
    for (const unit of installation.unitsOn(installation.machines, service))
      for (const { cid, ip, name, in_msgs: sent } of connections)
        if (ip === unit.machine.ip && name?.includes(service) === true)
          links.push({ id: `${broker.name} ${cid}`, unit, broker, sent });
  }
  return links;
}
