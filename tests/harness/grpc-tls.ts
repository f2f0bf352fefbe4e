import { isIP } from "node:net";
import { createSecureContext, type SecureContextOptions } from "node:tls";
import { credentials, type ChannelCredentials, type VerifyOptions } from "@grpc/grpc-js";

/**
 * Credentials for TLS that also work with an IP address. grpc-js sends that as the server name, which Node
 * refuses. Its public option for another name would also check the certificate against that name, and no
 * longer against the address.
 */
export function grpcTls(options: SecureContextOptions, verify?: VerifyOptions): ChannelCredentials {
  const tls = credentials.createFromSecureContext(createSecureContext(options), verify);
  const create = tls._createSecureConnector.bind(tls);
  tls._createSecureConnector = (...request) => {
    const connector = create(...request);
    const { connectionOptions } = connector as unknown as { connectionOptions: { servername?: string } };
    if (isIP(connectionOptions.servername ?? "") !== 0) delete connectionOptions.servername;
    return connector;
  };
  return tls;
}
