import {
  ClientPort,
  type ClientPortOptions,
  type SocketHandler,
  type ProtocolServers,
} from "../src/front/client-port/client-port";

/** Opens a free port. Connections of protocols without a server are closed. */
export function testPort(
  servers: Partial<ProtocolServers>,
  options: Partial<ClientPortOptions> = {},
): Promise<ClientPort> {
  const refuse: SocketHandler = (socket) => void socket.destroy();
  return ClientPort.listen(
    { url: "http://127.0.0.1:0", ...options },
    { http1: refuse, http2: refuse, ...servers },
  );
}
