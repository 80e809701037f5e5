module.exports = {
  apps: [
    {
      name: 'shop',
      script: 'dist/app.js',
      exec_mode: 'cluster',
      instances: 3,
      wait_ready: true,
      listen_timeout: 60_000,
      kill_timeout: 60_000,
    },
  ],
};
