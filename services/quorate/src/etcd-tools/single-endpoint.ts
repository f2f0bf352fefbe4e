import { identifyFailure } from "@quorate/client/internal";
import { EMPTY_BYTES, messageOf } from "@quorate/base";
import { type Failure, type Credentials } from "@quorate/client";
import { GrpcCode, GrpcConnection, type GrpcAddress, type GrpcStatus } from "@quorate/grpc";
import { decodeMessage, etcdserverpb, grpcPathOf } from "@quorate/protocol";
import type { ConnectionFlags } from "../connection/cluster-address";
import { parseRequestTimeoutMs } from "../connection/cluster-resolver";
import { resolveCredentials } from "../connection/credentials";
import {
  endpointSettings,
  withEtcdctlVariables,
  type EndpointSettings,
} from "../endpoints/endpoint-settings";

/**
 * Everything that is needed to call the members at `--endpoints`: addresses, TLS settings, timeout and login.
 */
export interface EndpointAccess extends EndpointSettings {
  readonly timeoutMs: number;
  readonly credentials: Credentials | undefined;
}

/** A member can't be reached, or has refused a call. */
export class EndpointError extends Error {
  override readonly name = "EndpointError";
  /** The gRPC status code. */
  readonly code: number;
  /** The name of the failure, such as "auth-not-enabled", if it is a known one. */
  readonly failure: Failure | undefined;

  constructor({ code, message, name }: GrpcStatus) {
    super(message);
    this.code = code;
    this.failure = identifyFailure(name, message);
  }
}

/**
 * Returns the settings, timeout and login for calling the members at `--endpoints`.
 *
 * @throws {CommandError} A flag or a variable has an invalid value.
 */
export async function resolveEndpointAccess(
  givenFlags: ConnectionFlags & { readonly endpoints: string },
): Promise<EndpointAccess> {
  const flags = { ...withEtcdctlVariables(givenFlags, process.env), ...givenFlags };
  const settings = endpointSettings(flags);
  return {
    ...settings,
    timeoutMs: parseRequestTimeoutMs(flags),
    credentials: await resolveCredentials(flags, process.env),
  };
}

/**
 * A gRPC connection for calls that concern one specific member. Unlike the client library, this class never
 * retries a call or fails over to another member.
 */
export class SingleEndpoint implements Disposable {
  #authToken: string | undefined;

  private constructor(
    private readonly connection: GrpcConnection,
    private readonly timeoutMs: number,
  ) {}

  /**
   * Connects to a member and logs in.
   *
   * @throws {EndpointError} The connection or the login fails.
   */
  static async open(address: GrpcAddress, endpointAccess: EndpointAccess): Promise<SingleEndpoint> {
    const connection = await GrpcConnection.open(address, endpointAccess).catch((error: unknown) => {
      throw new EndpointError({ code: GrpcCode.UNAVAILABLE, message: messageOf(error) });
    });
    const endpoint = new SingleEndpoint(connection, endpointAccess.timeoutMs);
    try {
      await endpoint.#logIn(endpointAccess.credentials);
      return endpoint;
    } catch (error) {
      endpoint[Symbol.dispose]();
      throw error;
    }
  }

  /**
   * Makes a unary call, and returns the encoded response.
   *
   * @throws {EndpointError} The call fails.
   */
  call(grpcPath: string, request: Uint8Array = EMPTY_BYTES): Promise<Uint8Array> {
    const { timeoutMs } = this;
    return new Promise((resolve, reject) => {
      this.connection.call(grpcPath, request, { timeoutMs, token: this.#authToken }, (status, response) => {
        if (status.code === 0) resolve(response ?? EMPTY_BYTES);
        else reject(new EndpointError(status));
      });
    });
  }

  /**
   * Makes a server-streaming call with an empty request and no deadline, and passes each response to
   * `handle`. The stream is paused while `handle` runs.
   *
   * @throws {EndpointError} The call fails.
   * @throws The errors of `handle`.
   */
  async receive(grpcPath: string, handle: (response: Uint8Array) => Promise<void>): Promise<void> {
    let lastHandlerDone = Promise.resolve();
    const status = await new Promise<GrpcStatus>((resolve, reject) => {
      const stream = this.connection.openStream(grpcPath, this.#authToken, {
        message(response) {
          stream.pause();
          const handlerDone = lastHandlerDone.then(() => handle(response));
          lastHandlerDone = handlerDone;
          handlerDone.then(() => handlerDone === lastHandlerDone && stream.resume(), reject);
        },
        ended: resolve,
      });
      stream.send(EMPTY_BYTES, true);
    });
    await lastHandlerDone;
    if (status.code !== 0) throw new EndpointError(status);
  }

  [Symbol.dispose](): void {
    this.connection[Symbol.dispose]();
  }

  async #logIn(credentials: Credentials | undefined): Promise<void> {
    if (credentials === undefined || !("password" in credentials)) return;
    const { AuthenticateRequest, AuthenticateResponse } = etcdserverpb;
    const request = AuthenticateRequest.encode({
      name: credentials.user,
      password: credentials.password,
    }).finish();
    try {
      const response = await this.call(grpcPathOf("etcdserverpb.Auth/Authenticate"), request);
      this.#authToken = decodeMessage("AuthenticateResponse", AuthenticateResponse, response).token;
    } catch (error) {
      if (!(error instanceof EndpointError) || error.failure !== "auth-not-enabled") throw error;
    }
  }
}
