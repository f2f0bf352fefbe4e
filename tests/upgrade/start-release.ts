import { freePorts } from "../harness/ports";
import { QuorateCluster } from "../harness/quorate-cluster";

/** Starts `quorate dev` of commit 10c51d1d or later, with a broker on which tests may ask the members. */
export async function startRelease(build: string, members: number): Promise<QuorateCluster> {
  const [brokerPort] = await freePorts(1);
  return QuorateCluster.start({ members, build, flags: ["--broker-port", `${brokerPort}`, "--open-broker"] });
}
