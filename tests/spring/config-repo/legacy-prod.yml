shop:
  winner: legacy-prod
