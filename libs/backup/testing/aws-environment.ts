// In jest's sandbox the errors of Node's sockets are no instances of `Error`, so the SDK would replace them
// and drop their codes.
Object.defineProperty(Error, Symbol.hasInstance, {
  value(this: unknown, value: unknown): boolean {
    return (
      (this === Error && Object.prototype.toString.call(value) === "[object Error]") ||
      Function.prototype[Symbol.hasInstance].call(this, value)
    );
  },
});

/**
 * Replaces the variables of the AWS tools in this process. The SDK then reads no file of the user, and never
 * asks the machine's metadata service.
 */
export function useAwsEnvironment(variables: Readonly<Record<string, string>>): void {
  for (const name of Object.keys(process.env))
    if (/^AWS_|^(https?|no)_proxy$/i.test(name)) delete process.env[name];
  Object.assign(process.env, { HOME: "/dev/null" }, variables, { AWS_EC2_METADATA_DISABLED: "true" });
}
