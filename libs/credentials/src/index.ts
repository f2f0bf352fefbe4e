export { credentialExpiries, watchCredentials } from "./credential-expiries";
export { SecretFiles } from "./secret-files";
