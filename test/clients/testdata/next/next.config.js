// These settings only shorten the build.
export default {
  outputFileTracing: false,
  experimental: { cpus: 1 },
  webpack: (config) =>
    ({ ...config, cache: false, optimization: { ...config.optimization, minimize: false } }),
};
