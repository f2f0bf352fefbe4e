import { runStateless, serveOneCluster } from "@quorate/service";
import { parseGatewayOptions } from "./options";
import { homeIdOf } from "./routing/home-search";
import { startGateway } from "./wiring";

runStateless("quorate-kv-gateway", parseGatewayOptions, (options, environment) => {
  const { homeMember: homeName } = options;
  return serveOneCluster({ homeMember: homeIdOf(homeName), homeName }, environment, (binding) =>
    startGateway(options, { ...environment, binding, followsHome: homeName !== "" }),
  );
});
