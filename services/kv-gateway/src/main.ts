import { runStateless, serveOneCluster } from "@quorate/service";
import { parseGatewayOptions } from "./options";
import { parseHomeMemberId } from "./routing/home-member-resolver";
import { startGateway } from "./wiring";

runStateless("quorate-kv-gateway", parseGatewayOptions, (options, environment) => {
  const { homeMember: homeMemberName } = options;
  return serveOneCluster(
    { homeMember: parseHomeMemberId(homeMemberName), homeName: homeMemberName },
    environment,
    (binding) => startGateway(options, { ...environment, binding, tracksHomeMember: homeMemberName !== "" }),
  );
});
