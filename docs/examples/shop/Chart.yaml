apiVersion: v2
name: shop
description: A small chart with the habits of many public ones. It knows nothing of Quorate
version: 1.0.0
