# Each file in /run/secrets, with the variable that names it and the processes that get it.
api_keys: { variable: RELAY_API_KEYS_FILE, processes: [relay] }
redis_url: { variable: RELAY_REDIS_URL_FILE, processes: [relay] }
redis_ca: { processes: [relay] }
metrics_token: { variable: RELAY_METRICS_TOKEN_FILE, processes: [relay] }
